/**
 * Detects that this member was removed from its cluster. The process then exits and explains how to clean up the host.
 */

import { sleep, sleepUntilNextTick } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { apiUrlOf, type ClusterStore, type Member } from "../../store/cluster.ts";
import type { Config } from "../config/config.ts";
import { ConfigError } from "../config/settings.ts";

const checkEveryMs = 1000;
/**
 * The check interval in a single-member cluster. The only member cannot be removed, so a longer interval is enough, and
 * it reduces idle wake-ups.
 */
const singleMemberCheckEveryMs = 5000;
/**
 * How many consecutive checks must report a removal before it counts as confirmed. One check is not enough, because
 * members that start together can appear to be removed until their first election.
 */
const requiredChecks = 10;
/**
 * The number of checks to wait instead if this member has applied its own removal from the Raft log. The removal is
 * certain in that case. The short wait only lets this server respond to the removal request before it exits.
 */
const requiredChecksOnceApplied = 2;

/** Resolves with true once this member's removal is confirmed, and with false if `signal` is aborted. Never throws. */
export async function untilRemoved(
  member: Pick<ClusterStore, "appearsRemoved" | "hasAppliedRemoval" | "connections">,
  { clock }: Pick<Env, "clock">,
  signal: AbortSignal,
): Promise<boolean> {
  let checks = 0;
  while (checks < (member.hasAppliedRemoval() ? requiredChecksOnceApplied : requiredChecks)) {
    // Once a removal is suspected, sleep for a full interval. `sleepUntilNextTick` waits only until the next multiple
    // of the interval, which would be too soon if the last check ran late.
    if (checks > 0) await sleep(clock, checkEveryMs, signal);
    else
      await sleepUntilNextTick(
        clock,
        member.connections().length > 0 ? checkEveryMs : singleMemberCheckEveryMs,
        signal,
      );
    if (signal.aborted) return false;
    checks = member.appearsRemoved() ? checks + 1 : 0;
  }
  return true;
}

/**
 * Returns the error to exit with if this host is a clone, and undefined otherwise. A peer rejects this host as a clone
 * if it is already connected to another host with this member's key.
 */
export function errorIfHostIsClone(
  member: Pick<ClusterStore, "connections">,
  dataDir: string,
): ConfigError | undefined {
  if (!member.connections().some(({ rejectsUsAsClone }) => rejectsUsAsClone)) return undefined;
  return new ConfigError(
    `This host is a clone: another host with a copy of ${dataDir} is already connected to the cluster. To add this ` +
      `host as a separate node, run wherry uninstall --data-dir ${dataDir}, and join again under another name. ` +
      "To move the node here, stop it on the other host first",
  );
}

/**
 * Returns the error that a removed server exits with. It is a ConfigError, because a restart with the same data
 * directory would fail again. `members` are the remaining members.
 */
export function serverRemovedError(
  { dataDir, nodeName }: Pick<Config, "dataDir" | "nodeName">,
  members: readonly Member[],
): ConfigError {
  const urls = members.flatMap((member) => (member.name === nodeName ? [] : (apiUrlOf(member) ?? [])));
  const server = urls[0] ?? "https://ADDRESS-OF-A-SERVER:6443";
  return new ConfigError(
    `This server was removed from its cluster (wherry member remove ${nodeName}), and ${dataDir} no longer belongs to the cluster. ` +
      "Its pods are still running, but are no longer managed. " +
      `To stop them and clean up this host, run: wherry uninstall --data-dir ${dataDir}. ` +
      `To rejoin after that, create a token on that cluster (wherry token create --role server) and run: wherry join --server ${server} --token TOKEN`,
  );
}

export function witnessRemovedError(dataDir: string): ConfigError {
  return new ConfigError(
    `This witness was removed from its cluster, and ${dataDir} no longer belongs to the cluster. To clean up this host, run: wherry uninstall --data-dir ${dataDir}. ` +
      "To rejoin after that, create a token on a server (wherry token create --role witness) and run wherry witness with --server and the new --token",
  );
}
