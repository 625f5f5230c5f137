/** The lines of `wherry status` about the built-in backups, and about how far back each app can go. */
import { type BackupState, reachOf } from "../../data/backup/schedule.ts";
import { ageOf } from "../../lib/duration.ts";
import { scheduleCommand } from "../../wherry_api/storage/built_in_backups.ts";
import { printable } from "../output/table.ts";

/** Describes the built-in backups of a cluster that has no schedule. */
export function builtInLines(state: BackupState): string[] {
  const { to, obstacle, problem, volumeProblem, checkProblem } = state;
  const last = state.lastManual ?? state.last;
  if (obstacle !== undefined)
    return [
      `none: the built-in backups do not run, because ${obstacle}`,
      `To set a destination, run: ${scheduleCommand}`,
    ].map(printable);
  const first = state.running === undefined ? "the first is due" : "the first is running";
  return [
    `built-in, every night to ${to}, ${last === undefined ? first : `last taken ${last}`}`,
    ...(problem === undefined ? [] : [`The last attempt failed: ${problem}`]),
    ...(volumeProblem === undefined ? [] : [`The last one is incomplete: ${volumeProblem}`]),
    ...(checkProblem === undefined ? [] : [`They cannot be read back: ${checkProblem}`]),
    `No copy is off this server. To get one, run: ${scheduleCommand}`,
  ].map(printable);
}

export interface AppReach {
  readonly namespace: string;
  /** The time of its oldest good backup. */
  readonly since: string;
  readonly destination: string;
}

/** Lists the oldest backup of each existing namespace, in any of the destinations whose backups can be found. */
export function appReaches(states: readonly (BackupState | undefined)[], namespaces: readonly string[]): AppReach[] {
  return namespaces.flatMap((namespace) => {
    const found = states.flatMap((state) => {
      const reach = reachOf(state);
      return state && state.destinationProblem === undefined && Object.hasOwn(reach, namespace)
        ? { namespace, since: reach[namespace] ?? "", destination: state.to }
        : [];
    });
    return found.sort((a, b) => a.since.localeCompare(b.since)).slice(0, 1);
  });
}

/** Apps that go back to the same backup share a line. A destination is named unless it is `defaultTo`. */
export function reachLines(reaches: readonly AppReach[], defaultTo: string | undefined, nowMs: number): string[] {
  const periodOf = ({ since, destination }: AppReach) =>
    `${since} (${ageOf(since, nowMs)} ago)${destination === defaultTo ? "" : `, in ${destination}`}`;
  return [...Map.groupBy(reaches, periodOf)].map(([period, apps]) =>
    printable(`${apps.map(({ namespace }) => namespace).join(", ")} can go back to ${period}`),
  );
}
