/** Stable names for scripts. */
export const failureReasons = [
  "GitMissing",
  "Unreachable",
  "AuthenticationFailed",
  "NotFound",
  "TooLarge",
  "Invalid",
  "Forbidden",
  "ApplyFailed",
  /** The commit has hazards, and nothing was changed. */
  "NeedsApproval",
  /** The commit was applied, but one of its workloads does not run it. */
  "Degraded",
] as const;

export type FailureReason = (typeof failureReasons)[number];

/** The message is shown to users. It never contains credentials or text that a remote server sent. */
export class SourceError extends Error {
  override readonly name = "SourceError";
  readonly reason: FailureReason;

  constructor(reason: FailureReason, message: string) {
    super(message);
    this.reason = reason;
  }
}
