/** Checks the outcome of a restore that replaces the data of a namespace's apps. */

import { awaitPasswords } from "../../apps/apply/databases/await_passwords.ts";
import { defaultTrialTimeoutMs } from "../../apps/judge/rollback/follow_trial.ts";
import { observeBeforeRestart } from "../../apps/judge/trial/restart.ts";
import { listRecords } from "../../apps/model/record/store.ts";
import { willBeWritten } from "../../data/volumes/restore/plan.ts";
import type { NamespacePlan } from "../../data/volumes/restore/restore_namespace.ts";
import { timeOfData } from "../../data/volumes/wal/replay/choose.ts";
import { describeError } from "../../env/log.ts";
import { humanDuration } from "../../lib/duration.ts";
import type { Cli } from "../cli.ts";
import { printable } from "../output/table.ts";
import { askForConfirmation } from "../volumes/replica_prompts.ts";

/** Asks before live data gets an earlier time than `--at`. A script cannot answer, and has only the plan's warning. */
export async function confirmMissedTime(cli: Cli, plan: NamespacePlan["dataPlan"]): Promise<boolean> {
  const { data } = plan?.groups.flat().find((one) => willBeWritten(one) && one.data?.missedTime) ?? {};
  if (data === undefined || !cli.env.terminal.inputIsTerminal) return true;
  await cli.warn(`${data.missedTime} cannot be recovered, so the database would go back to ${timeOfData(data)}`);
  return (await askForConfirmation(cli)) || cli.warn("Nothing was restored").then(() => false);
}

/** Returns whether the restored databases have got their apps' passwords. */
export async function checkLogins(cli: Cli, namespace: string, timeoutMs = defaultTrialTimeoutMs): Promise<boolean> {
  if (timeoutMs === 0) return true;
  const problems = await awaitPasswords({ api: (await cli.session()).api, clock: cli.env.clock }, namespace, timeoutMs);
  for (const problem of problems)
    await cli.warn(printable(`error: the data is restored, but ${problem}. The server keeps trying`));
  return problems.length === 0;
}

/** Runs `restore`, and waits for the apps that are not stopped. Returns whether it is complete, and they serve. */
export async function restoreAndCheckApps(
  cli: Cli,
  { namespace, dataPlan, otherReleases }: Pick<NamespacePlan, "namespace" | "dataPlan" | "otherReleases">,
  restore: () => Promise<boolean>,
  timeoutMs = defaultTrialTimeoutMs,
): Promise<boolean> {
  const times = (dataPlan?.groups.flat() ?? []).filter(willBeWritten).map(({ data }) => data && timeOfData(data));
  if (times.length === 0) return restore();
  const context = { api: (await cli.session()).api, clock: cli.env.clock };
  const records = timeoutMs === 0 ? [] : await listRecords(context.api, namespace);
  // A check that cannot be made must not prevent the restore, or hide its result.
  const unchecked = (name: string, error: unknown) => ({
    hasFailed: false,
    text: `${name} could not be checked: ${describeError(error)}`,
  });
  const checks = await Promise.all(
    records.map((one) =>
      observeBeforeRestart(context, one, timeoutMs).catch((error) => async () => unchecked(one.id.name, error)),
    ),
  );
  if (!(await restore())) return false;
  const notice = `Waiting up to ${humanDuration(timeoutMs)} for the app to serve again. The restore itself has finished`;
  const timer = context.clock.schedule(10_000, () => void cli.warn(notice));
  const [canLogIn, ...outcomes] = await Promise.all([
    checkLogins(cli, namespace, timeoutMs),
    ...checks.map((check) => check().catch((error) => ({ ...unchecked("The app", error), hasFailed: true }))),
  ]).finally(() => timer.cancel());
  const volumes = `${times.length} volume${times.length === 1 ? "" : "s"}`;
  const restored = `Restored ${volumes} of ${namespace} to ${[...new Set(times)].join(" and ")}`;
  const line = printable([restored, ...outcomes.map(({ text }) => text)].join(". "));
  if (canLogIn && !outcomes.some(({ hasFailed }) => hasFailed)) return cli.print(line).then(() => true);
  await cli.warn(`error: ${line}`);
  await cli.warn(otherReleases.length > 0 ? "Run one of the commands above" : "To find the cause, run: wherry status");
  return false;
}
