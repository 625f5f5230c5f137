/** The reasons why deploying from a Git source can fail. Scripts depend on these names, so they must not change. */
export const failureReasons = [
  "GitMissing",
  "Unreachable",
  "AuthenticationFailed",
  "NotFound",
  "TooLarge",
  "Invalid",
  "Forbidden",
  "ApplyFailed",
  /** The commit contains risky changes that a user must approve. Nothing was changed. */
  "NeedsApproval",
  /** The commit was applied, but one of its workloads is failing. */
  "Degraded",
  /** The commit's pods failed, so a previous release was deployed again. */
  "RolledBack",
  /** An image of the commit could not be built. Nothing was changed. */
  "BuildFailed",
  /** The commit failed on a copy of the app, or no copy could be made. Nothing was changed. */
  "RehearsalFailed",
] as const;

export type FailureReason = (typeof failureReasons)[number];

/**
 * A failure of a Git source. The message is shown to users, so it never contains credentials or text from a remote
 * server.
 */
export class SourceError extends Error {
  override readonly name = "SourceError";
  readonly reason: FailureReason;
  readonly consoleText: string | undefined;

  constructor(reason: FailureReason, message: string, consoleText?: string) {
    super(message);
    this.consoleText = consoleText;
    this.reason = reason;
  }
}
