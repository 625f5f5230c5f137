import { DiskError } from "../../env/disk.ts";

/** A backup cannot be taken, read or restored. The message gives the failure, the cause and the next step. */
export class BackupError extends Error {
  override readonly name = "BackupError";

  /** True if the destination has no space left. */
  get isFull(): boolean {
    return this.cause instanceof DiskError && ["ENOSPC", "EDQUOT"].includes(this.cause.code);
  }
}

/** A safety check has failed, which the user may override. */
export class OverridableError extends BackupError {
  readonly option: OverrideOption;

  constructor(option: OverrideOption, message: string) {
    super(message);
    this.option = option;
  }
}

/** The field of a request that overrides the check. The CLI has a flag of the same name. */
export type OverrideOption =
  "acceptMissing" | "allowMixed" | "allowSecondWriter" | "allowNewUsers" | "fromOtherCluster";
