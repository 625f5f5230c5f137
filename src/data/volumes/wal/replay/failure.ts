/** The error of a replay, from the node or from the command that has asked for it. */
import { rfc3339 } from "../../../../env/clock.ts";
import { StatusError } from "../../../../kinds/meta/status_error.ts";
import type { Replay } from "../operations.ts";

export const secondBefore = (time: string): string => rfc3339(Date.parse(time) - 1000);

export function replayError({ backup }: Replay, cause: string): StatusError {
  const advice = `To restore the database without its log, use the backup ${backup} by its name`;
  return new StatusError(409, "RestoreFailed", `the log cannot be replayed: ${cause}. ${advice}`);
}
