/** Prints the backup schedule, its last result, and any backups kept longer than the retention policy specifies. */
import type { Client } from "../../client/client.ts";
import { backupProblem } from "../../data/backup/backup_problem.ts";
import { describeRetention } from "../../data/backup/retention.ts";
import { type BackupSchedule, type BackupState, releasableBackupsOf } from "../../data/backup/schedule.ts";
import { walFindings } from "../../health/diagnosis/storage/wal_findings.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { formatQuantity, quantityOf } from "../../kinds/machinery/quantity.ts";
import { humanDuration } from "../../lib/duration.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { hasContinuousBackupMark } from "../../wherry_api/deploy/databases.ts";
import type { Cli } from "../cli.ts";
import { printable } from "../output/table.ts";

const sizeText = (bytes: number) =>
  formatQuantity(quantityOf(bytes, bytes % 1024 ** 2 === 0 ? "BinarySI" : "DecimalSI"));

export async function printSettings(cli: Cli, client: Client, schedule: BackupSchedule): Promise<void> {
  // `volumes` is false if the user turned volume backups off, and undefined if the schedule does not specify them.
  const { volumes, encryption } = schedule;
  await cli.print(`"${schedule.schedule}" to ${schedule.to}, ${describeRetention(schedule)} are kept`);
  const { items } = await client.listAll(deploymentKind, { labelSelector: composeProjectLabel });
  if (volumes && items.some(hasContinuousBackupMark))
    await cli.print(
      "continuous backups also keep seven days of each database's log, and the backups that are its bases",
    );
  const contents = !volumes ? "only objects" : `volume data, ${volumes.bindMounts ? "with" : "without"} bind mounts`;
  const encryptionText = "passphrase" in encryption ? "with a passphrase" : `to ${encryption.recipients.join(", ")}`;
  await cli.print(`saves ${contents}; encrypted ${encryptionText}`);
  if (volumes && volumes.publicImages === false) await cli.print("public images are left out");
  if (schedule.drill !== undefined) await cli.print(`restore drills: "${schedule.drill}"`);
  if (schedule.drillEgress) await cli.print(`drills may reach: ${schedule.drillEgress.join(", ")}`);
  const { memoryLimitBytes, commandLimitMs, dumpLimitBytes } = volumes || {};
  const limits = [
    ...(memoryLimitBytes === undefined ? [] : [`${sizeText(memoryLimitBytes)} of memory`]),
    ...(commandLimitMs === undefined ? [] : [`${humanDuration(commandLimitMs)} for each namespace's commands`]),
    ...(dumpLimitBytes === undefined ? [] : [`${sizeText(dumpLimitBytes)} for each dump`]),
  ];
  if (limits.length > 0) await cli.print(`limits: ${limits.join(", ")}`);
  if (volumes === undefined)
    await cli.warn("warning: this schedule does not save volume data. To add it: wherry backup schedule --volumes");
  else if (volumes && volumes.bindMounts === undefined)
    await cli.warn(
      "note: this schedule is from an earlier release, and leaves Compose's bind mounts out. To add them: wherry backup schedule --bind-mounts",
    );
}

export async function printResult(cli: Cli, state: BackupState | undefined): Promise<void> {
  const problem = state && backupProblem(state, cli.env.clock.now());
  if (state?.running !== undefined)
    await cli.print(
      printable(
        `a backup has been running since ${state.running}${state.progress ? `, saving ${state.progress}` : ""}`,
      ),
    );
  if (problem !== undefined) return cli.print(printable(problem));
  if (state?.last !== undefined) await cli.print(`last: ${state.last} (${state.file}), next: ${state.due}`);
  else if (state?.running === undefined) await cli.print("no backup taken yet");
  // `checked` is the time of the last successful integrity check.
  if (state?.checked !== undefined) await cli.print(`volume data was last read back: ${state.checked}`);
  if (state?.volumeProblem !== undefined)
    await cli.warn(`WARNING: the last backup is INCOMPLETE: ${printable(state.volumeProblem)}`);
  if (state?.checkProblem !== undefined)
    await cli.warn(`WARNING: volume data cannot be read back: ${state.checkProblem}`);
  if (state?.pruneProblem !== undefined) await cli.warn(`warning: cannot delete old backups: ${state.pruneProblem}`);
  // `unadopted` counts the old backups that another schedule wrote. This schedule does not prune them until the user
  // adopts them.
  if (state?.unadopted !== undefined)
    await cli.warn(
      `note: backups from before a restore or from an earlier schedule are not pruned (${state.unadopted} found). To include them: wherry backup adopt`,
    );
}

export async function printLogProblems(cli: Cli, client: Client): Promise<void> {
  for (const { finding } of walFindings((await client.list(namespaceKind)).items))
    await cli.warn(`WARNING: ${printable(finding)}`);
}

/** Lists the backups that are kept beyond the retention policy. Undefined if there are none. */
export function keptBackupsText(state: BackupState | undefined): string | undefined {
  const kept = releasableBackupsOf(state);
  if (state === undefined || kept.length === 0) return undefined;
  const namespaces = [...new Set(kept.flatMap(({ namespace }) => namespace ?? []))];
  const namespace = namespaces.length === 1 ? namespaces[0] : "NAMESPACE";
  return [
    "Kept beyond the policy:",
    ...kept.flatMap(({ backup, reason }) => [`  ${backup}`, `    ${printable(reason)}`]),
    `To restore from one: wherry restore ${state.to.replace(/\/+$/, "")}/FILE -n ${namespace}`,
    "To delete one:       wherry backup schedule --release FILE",
  ].join("\n");
}
