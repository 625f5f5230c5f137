/** Chooses the release and the backup that `wherry rollback --with-data` restores. Pure. */

import { appCommand } from "../../../health/diagnosis/command_text.ts";
import { DeployError } from "../../model/api/context.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { appliedReleases, type Release } from "../../model/releases/release.ts";
import { backupTimeOf } from "../../model/releases/undo_command.ts";

export interface DataChoice {
  /** The release to restore. */
  readonly number?: number | undefined;
  /** The deploy to undo: its number, or the time of its backup. */
  readonly undo?: string | undefined;
}

/** A deploy that has saved the data first. */
interface SavedDeploy {
  readonly deploy: Release;
  readonly backup: string;
  /** The newest successful release when the backup was taken. */
  readonly lastGood: Release;
}

function savedDeploys(releases: readonly Release[]): SavedDeploy[] {
  const applied = appliedReleases(releases);
  return applied.flatMap((deploy) => {
    const { backup, backupOf = 0, restores } = deploy;
    if (backup === undefined || restores !== undefined) return [];
    const ran = applied.filter(({ number }) => number <= backupOf);
    const lastGood = ran[0]?.number === backupOf ? ran.find(({ outcome }) => outcome === "deployed") : undefined;
    return lastGood === undefined ? [] : { deploy, backup, lastGood };
  });
}

/** An automatic rollback counts as the release that it restored, because it leaves the failed deploy's damage. */
function versionOf(number: number, releases: readonly Release[]): number {
  const { isAutomatic, restores = number } = releases.find((one) => one.number === number) ?? {};
  return isAutomatic && restores < number ? versionOf(restores, releases) : number;
}

function listText(saved: readonly SavedDeploy[], id: DeploymentId): string {
  const lines = saved.toReversed().map(({ deploy: { number, outcome }, backup }) => {
    const command = appCommand("rollback", id, "--with-data", "--undo", number);
    return `  deploy ${number} (${outcome}), data of ${backupTimeOf(backup)}: ${command}`;
  });
  return lines.join("\n");
}

/**
 * Without a choice, the target is the last good release before the newest deploy, whatever rollbacks have followed it,
 * so that repeating the command never goes further back. Throws if several deploys have saved the target's data,
 * because only the owner knows which of them did the damage.
 */
export function chooseDataRollback(releases: readonly Release[], id: DeploymentId, { number, undo }: DataChoice) {
  const saved = savedDeploys(releases);
  const refusal = (cause: string) => {
    const hint =
      saved.length === 0
        ? "To leave the data as it is, omit --with-data"
        : `These deploys can be undone:\n${listText(saved, id)}`;
    return new DeployError(
      `nothing was changed, because ${cause}. A deploy takes one before a release command, a one-shot step, a new image on a volume, or a rehearsal. ${hint}`,
    );
  };
  const isOf = (target: number, { lastGood }: SavedDeploy) =>
    versionOf(lastGood.number, releases) === versionOf(target, releases);

  if (undo !== undefined) {
    const named = saved.find(({ deploy, backup }) => [String(deploy.number), backupTimeOf(backup)].includes(undo));
    if (named === undefined) throw refusal(`${id.name} has no deploy ${undo} with a backup of its data`);
    if (number !== undefined && !isOf(number, named))
      throw new DeployError(
        `nothing was changed, because deploy ${undo} followed release ${named.lastGood.number}, and not ${number}. Omit the release's number`,
      );
    return { number: number ?? named.lastGood.number, backup: named.backup };
  }

  const savedBy = (deploy: Release | undefined) => saved.find((one) => one.deploy === deploy);
  const deploys = appliedReleases(releases).filter(({ restores }) => restores === undefined);
  const newest = deploys.find((one) => one.outcome === "deployed" || savedBy(one) !== undefined);
  const target = number ?? savedBy(newest)?.lastGood.number;
  // An update that is resumed records its backup a second time.
  const candidates = saved
    .filter((one) => target !== undefined && isOf(target, one))
    .filter((one, index, all) => all.findIndex(({ backup }) => backup === one.backup) === index);
  if (candidates.length > 1)
    throw new DeployError(
      `nothing was changed, because ${candidates.length} deploys have saved the data of ${id.name} since release ${target}, and any of them may have damaged it. Each command restores the data from just before its deploy, and loses every later write:\n${listText(candidates, id)}`,
    );
  const [only] = candidates;
  // Data that a failed release has worked on is restored only if the owner names its deploy.
  if (target !== undefined && only !== undefined && only.deploy.backupOf === only.lastGood.number)
    return { number: target, backup: only.backup };
  const subject = number === undefined ? `the release before the newest deploy of ${id.name}` : `release ${number}`;
  throw refusal(`${subject} has no backup of its data`);
}
