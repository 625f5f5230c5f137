/**
 * Reports hazards, and lets the user accept them with --allow. A hazard is a risky change, such as one that could lose
 * data. It blocks a deployment until the user accepts it.
 */

import { Option } from "@commander-js/extra-typings";
import type { Preview } from "../../apps/check/preview.ts";
import { RehearsalError } from "../../apps/deploy/rehearsal/rehearse.ts";
import { noUndoHazardId } from "../../apps/deploy/rehearsal/undo.ts";
import { DeployError, HazardError } from "../../apps/model/api/context.ts";
import { closingHazardId, type Hazard } from "../../apps/model/objects/hazard.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { isUsedByBuild } from "../builds/untracked_files.ts";
import type { Cli } from "../cli.ts";
import { failureFactsOf, withFailure } from "../errors.ts";
import { collect } from "../flags.ts";
import { showNotices, warningOf } from "../output/events.ts";

export const allowOption = new Option(
  "--allow <hazard>",
  "Accept the loss that an error has named with this ID; repeatable",
).argParser(collect);

const refusalHeading = "nothing was changed:";

type HazardRef = Pick<Hazard, "id">;

export const unconfirmedHazards = <T extends HazardRef>(hazards: readonly T[], allow: readonly string[] = []) =>
  hazards.filter(({ id }) => !allow.includes(id));

export const allowFlags = (hazards: readonly HazardRef[]) => hazards.flatMap(({ id }) => ["--allow", id]);

/**
 * Returns the hint to append to an error, with the --allow flags that accept `hazards`. Empty if there are no hazards.
 */
export function allowHint(hazards: readonly HazardRef[]): string {
  if (hazards.length === 0) return "";
  const flags = allowFlags(hazards).join(" ");
  if (!hazards.some(({ id }) => id === closingHazardId)) return `\nTo go ahead anyway, add: ${flags}`;
  return `\nTo close the ports${hazards.length > 1 ? " and accept the rest" : ""}, add: ${flags}`;
}

/** Throws if the preview has problems, with the same error that the apply would throw. */
export function checkPreview({ problems, problemKinds, hazards }: Preview, allow: readonly string[] | undefined): void {
  if (problems.length === 0) return;
  const message = `${refusalHeading}\n  ${problems.join("\n  ")}`;
  const remaining = unconfirmedHazards(hazards, allow);
  if (remaining.length > 0) throw new HazardError(message, remaining);
  throw new DeployError(message, problemKinds.includes("forbidden") ? "Forbidden" : "Invalid");
}

/**
 * Awaits `work`, and adds the --allow hint if it fails with a HazardError. The command then exits with
 * `hazardExitCode`: 1 for the Compose commands, and 2 for `apply`.
 */
export async function withAllowFlagHints<T>(work: Promise<T>, hazardExitCode: 1 | 2 = 1): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof RehearsalError)
      throw withFailure(error, {
        cause: error.failure?.message ?? error.clause,
        logs: error.failure?.logLines,
        flags: ["--skip-rehearsal"],
      });
    if (!(error instanceof DeployError)) throw error;
    const facts = { code: error.code, cause: error.message };
    if (!(error instanceof HazardError)) throw withFailure(new Error(error.message), facts);
    // A DeployError exits with code 2, and a plain Error with code 1.
    const hinted = new (hazardExitCode === 2 ? DeployError : Error)(error.message + allowHint(error.hazards));
    throw withFailure(hinted, { ...facts, flags: allowFlags(error.hazards) });
  }
}

/** Adds the plan's hazards to a refusal about a build's files, so that one more run can answer both. */
export async function withPlanHazards(refusal: unknown, checkPlan: () => Promise<unknown>): Promise<unknown> {
  const first = failureFactsOf(refusal);
  if (first.code !== "Hazard") return refusal;
  // The next run reports any other problem of the plan.
  const second = await checkPlan().catch((error: unknown) => error);
  const { code, flags = [] } = failureFactsOf(second);
  if (code !== "Hazard" || !(second instanceof Error)) return refusal;
  const cause = `${first.cause}\n${second.message.replace(refusalHeading, "This needs an answer too:")}`;
  return withFailure(new Error(cause), { code, cause, flags: [...(first.flags ?? []), ...flags] });
}

/**
 * Prints the hazard that each --allow flag accepted. If a flag matches no hazard, prints a note, so that users notice
 * outdated flags in their scripts.
 */
export async function reportAllowedHazards(
  cli: Cli,
  { hazards }: Pick<Preview, "hazards">,
  allow: readonly string[] = [],
) {
  // A rehearsal and a build find their own hazards, which no preview has.
  for (const id of allow.filter((one) => one !== noUndoHazardId && !isUsedByBuild(cli, one))) {
    const hazard = hazards.find((candidate) => candidate.id === id);
    // Closing a port is no risk, and has its own note.
    if (hazard?.id === closingHazardId) continue;
    await showNotices(
      cli,
      hazard
        ? warningOf`HazardAllowed: ${hazard.message} (allowed)`
        : noteOf`UnusedAllow: --allow ${id} matches no hazard`,
    );
  }
}
