/** How a node reports the first start of a database. See "A database's setup" in apps/judge/trial/DESIGN.md. */
import { fieldOf, listAt } from "../../lib/record.ts";

/** A pod condition. Its reason is the `state` of a `DatabaseSetup`, and its message the `path`. */
export const databaseSetupCondition = "compose.wherry.io/DatabaseSetup";

/** On a claim. The value is its UID, so that a copy, whose data may be another, is not marked. */
export const unfinishedSetupAnnotation = "compose.wherry.io/unfinished-setup";

export interface DatabaseSetup {
  readonly state: "Running" | "Unfinished";
  /** Where the volume with the data directory is mounted. */
  readonly path: string;
}

export function databaseSetupOf(pod: unknown): DatabaseSetup | undefined {
  const condition = listAt(pod, "status", "conditions").find((one) => fieldOf(one, "type") === databaseSetupCondition);
  const state = fieldOf(condition, "reason");
  return state === "Running" || state === "Unfinished"
    ? { state, path: `${fieldOf(condition, "message")}` }
    : undefined;
}

export const hasUnfinishedSetup = (pod: unknown): boolean => databaseSetupOf(pod)?.state === "Unfinished";

export function isMarkedUnfinished(claim: unknown): boolean {
  const mark = fieldOf(claim, "metadata", "annotations", unfinishedSetupAnnotation);
  return mark !== undefined && mark === fieldOf(claim, "metadata", "uid");
}

/** A merge patch of a claim. */
export const withoutSetupMark = { metadata: { annotations: { [unfinishedSetupAnnotation]: null } } };

export const unfinishedSetupText =
  "it exited while it set up its new database, and does not repeat the setup, so its data may be incomplete";
