/** A backup cannot be taken, read or restored. The message gives the failure, the cause and the next step. */
export class BackupError extends Error {
  override readonly name = "BackupError";
}
