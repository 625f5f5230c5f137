/** Tells the owner how to get the data back that the fallback fits. Pure. */

import { wherryCommand } from "../../../health/diagnosis/command_text.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { type Release, rollbackCommand } from "../../model/releases/release.ts";
import { undoCommandOf } from "../../model/releases/undo_command.ts";

/** Returns a sentence without its full stop. `releases` are the applied ones, newest first. */
export function wayBackWithData(id: DeploymentId, fallback: Release, releases: readonly Release[]): string {
  const later = releases.filter(({ number }) => number > fallback.number);
  const backup = later.findLast(({ backupOf }) => backupOf === fallback.number)?.backup;
  if (backup !== undefined) return `To go back with the data, run "${undoCommandOf(id, backup)}"`;
  const restore = wherryCommand(["restore", "--in-place", "--at", later.at(-1)?.at ?? fallback.at, "-n", id.namespace]);
  return `To go back with an earlier backup, run "${restore}" and "${rollbackCommand(id, fallback.number)}"`;
}
