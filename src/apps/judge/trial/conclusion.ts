/** What a deploy asks of its trial, and what it is told. */
import type { FailureCode } from "../../model/objects/failure_code.ts";
import type { ObjectRef } from "../../model/objects/manifest.ts";
import type { DeploymentId } from "../../model/record/record.ts";

export interface TrialRequest {
  /** Undefined for manifests without a name. */
  readonly id?: DeploymentId | undefined;
  /** The new release. It may still be being applied (default: the current one, because the deploy made none). */
  readonly release?: number | undefined;
  /** The objects that the deploy has applied, including the unchanged ones. */
  readonly objects: readonly ObjectRef[];
  /** How long the app may take to serve. After a rollback, the restored release gets as long. */
  readonly timeoutMs: number;
  readonly rollsBack: boolean;
  /** If true, the conclusion is the trial's final verdict. Otherwise it comes as soon as the app serves. */
  readonly waitsForVerdict?: true | undefined;
}

export interface Continuation {
  /** The release that a failure restores, if any. */
  readonly fallback?: number | undefined;
  /** A sign of a migration, which forbids that. */
  readonly migration?: string | undefined;
}

export type Conclusion =
  | {
      readonly outcome: "deployed";
      readonly warnings: readonly string[];
      /** Set if the trial goes on without the client. */
      readonly continues?: Continuation | undefined;
    }
  | {
      readonly outcome: "failed";
      readonly message: string;
      readonly code?: FailureCode | undefined;
      /** True if a newer deploy came first, so that the release was never judged. */
      readonly isReplaced?: boolean | undefined;
      /** Set if no fault was found in the app: the client has stalled, or has the errors of an incomplete apply. */
      readonly cause?: "stalled" | "incomplete" | undefined;
      readonly logLines: readonly string[];
      /** True if a progress event has had the same lines, apart from their numbers. */
      readonly isLogShown?: boolean | undefined;
      /** The number of the restored release. Set only if it serves. */
      readonly rolledBackTo?: number | undefined;
      /** A clause that follows "because". */
      readonly noRollbackReason?: string | undefined;
      /** The command that restores the previous release with its data. Set after a rehearsal. */
      readonly undoCommand?: string | undefined;
      /** The running services that the deploy did not get to. */
      readonly unreplaced?: readonly string[] | undefined;
      /** Those of them that are not ready yet, as after a stop for a one-shot step. */
      readonly starting?: readonly string[] | undefined;
    };

export const interruptedApplyText = "the deploy was interrupted before it had made all of its changes";
export const failedApplyText = "one of the deploy's changes has failed";

/** The lines that explain a failed deploy, after its message. */
export function failureDetails(failure: Extract<Conclusion, { outcome: "failed" }>): string[] {
  const { logLines, rolledBackTo, noRollbackReason, undoCommand, unreplaced = [], starting = [] } = failure;
  const state = starting.length > 0 ? "is starting again" : "runs now";
  return [
    ...(logLines.length > 0 ? ["Last log lines:", ...logLines.map((line) => `  ${line}`)] : []),
    ...(noRollbackReason === undefined ? [] : [`It was not rolled back, because ${noRollbackReason}.`]),
    ...(unreplaced.length === 0
      ? []
      : [`The previous version of ${unreplaced.join(", ")} ${state}. Changes to its data were not undone.`]),
    ...(undoCommand === undefined || rolledBackTo !== undefined || noRollbackReason?.includes(undoCommand)
      ? []
      : [`To go back to the previous release and the data that it had, run: ${undoCommand}`]),
    ...(rolledBackTo === undefined
      ? []
      : [`Rolled back to the images and settings of release ${rolledBackTo}. Data in volumes was left as it is.`]),
  ];
}

/** Undefined if no rollback is in question, as in a first deploy. */
export function continuationText({ fallback, migration }: Continuation = {}): string | undefined {
  if (fallback === undefined) return undefined;
  const result = migration ? `it is not rolled back, because ${migration}` : `Wherry goes back to release ${fallback}`;
  return `The trial continues on the server for about a minute. If this release fails, ${result}.`;
}
