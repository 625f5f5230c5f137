/** Reads and prints the state of an upgrade. */

import {
  isUpgradeRunning,
  type NodeProgress,
  type Upgrade,
  UpgradeOverview,
  upgradePath,
} from "../../cluster/upgrade/status.ts";
import { abortAfter, sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { Cli } from "../cli.ts";

const pollMs = 500;

export async function readUpgrade(cli: Cli): Promise<Upgrade | undefined> {
  const { api } = await cli.session();
  const { signal, cancel } = abortAfter(cli.env.clock, 30_000);
  try {
    return UpgradeOverview.parse(await api.json({ method: "GET", path: upgradePath }, signal)).upgrade;
  } catch (error) {
    if (!(error instanceof StatusError) || error.code !== 404) throw error;
    throw new Error(
      `${api.server} runs a release without wherry upgrade: install the new version on every node, and restart them together (wherry manual upgrade)`,
    );
  } finally {
    cancel();
  }
}

function nodeLine({ name, role, from, to, state, skipped }: NodeProgress): string {
  if (skipped !== undefined) return `${name} (${role}): not rolled back: ${skipped}`;
  const text = {
    pending: `waiting for ${to}`,
    staged: `has received ${to}`,
    restarting: "restarting",
    done: `runs ${to}`,
    unchanged: `stays on ${from}`,
    failed: "failed",
  }[state];
  return `${name} (${role}): ${text}`;
}

export function upgradeLines({ archive, version, backup, nodes, startedAt, startedBy }: Upgrade): string[] {
  return [
    `${archive === undefined ? "Rollback from" : "Upgrade to"} ${version}, started by ${startedBy} at ${startedAt}`,
    ...(backup === undefined
      ? []
      : [`Backup: ${backup.path} on ${backup.node}, passphrase in ${backup.passphraseFile}`]),
    ...nodes.toSorted((a, b) => Number(a.state === "restarting") - Number(b.state === "restarting")).map(nodeLine),
  ];
}

/**
 * Prints progress until the upgrade ends. Failed requests are retried, because the server restarts during the upgrade.
 */
export async function followUpgrade(cli: Cli, initialUpgrade: Upgrade): Promise<void> {
  const { clock } = cli.env;
  const printed = new Set<string>();
  // `soakSeconds` is how long each node must stay ready with the new version.
  const unreachableTimeoutMs = (2 * initialUpgrade.timeoutSeconds + (initialUpgrade.soakSeconds ?? 0) + 60) * 1000;
  let upgrade = initialUpgrade;
  let lastResponseMs = clock.monotonicMs();
  for (;;) {
    for (const line of upgradeLines(upgrade)) {
      if (!printed.has(line)) await cli.print(line);
      printed.add(line);
    }
    if (!isUpgradeRunning(upgrade)) break;
    await sleep(clock, pollMs);
    try {
      const latest = await readUpgrade(cli);
      if (latest === undefined) throw new Error("the server has no record of the upgrade");
      [upgrade, lastResponseMs] = [latest, clock.monotonicMs()];
    } catch (error) {
      if (clock.monotonicMs() - lastResponseMs < unreachableTimeoutMs) continue;
      throw new Error(
        `cannot follow the upgrade: ${describeError(error)}. It does not depend on this command: run "wherry upgrade --wait" on another server`,
      );
    }
  }
  const operation = upgrade.archive === undefined ? "rollback" : "upgrade";
  const skipped = upgrade.nodes.filter((node) => node.skipped !== undefined).map(({ name }) => name);
  if (upgrade.phase === "succeeded" && skipped.length > 0)
    return cli.print(
      `The other nodes are rolled back, but not ${skipped.join(", ")}. A node that returns may still run ${upgrade.version}, and works with the others.\n` +
        'Run "wherry upgrade --rollback" again then, or "wherry upgrade --rollback --local" on its host.',
    );
  if (upgrade.phase === "succeeded") return cli.print(`The ${operation} is complete.`);
  const canRollBack = operation === "upgrade" && upgrade.nodes.some(({ state }) => state === "done");
  throw new Error(
    `the ${operation} has stopped: ${upgrade.error}\nFix the cause, and run the same command to continue` +
      (canRollBack ? ', or run "wherry upgrade --rollback"' : ""),
  );
}
