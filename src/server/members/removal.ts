/**
 * Detects that this member was removed from its cluster. The process then exits and explains how to clean up the host.
 */

import { nextAlignedTick, sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { apiUrlOf, type ClusterStore, type Member } from "../../store/cluster.ts";
import type { Config } from "../process/config.ts";
import { ConfigError } from "../process/settings.ts";

const lookEveryMs = 1000;
/** The only member cannot be removed, and a server at rest wakes seldom. */
const lookAloneEveryMs = 5000;
/** In a row. Members that start together know each other only when they have a leader. */
const sureAfterLooks = 10;
/** Who has asked this very server to remove itself gets an answer first. */
const sureOnceReadAfterLooks = 2;

/** Resolves with true once this member is surely none any more, with false when `signal` is aborted. Never rejects. */
export async function untilRemoved(
  member: Pick<ClusterStore, "wasRemoved" | "hasAppliedRemoval" | "connections">,
  { clock }: Pick<Env, "clock">,
  signal: AbortSignal,
): Promise<boolean> {
  let looks = 0;
  while (looks < (member.hasAppliedRemoval() ? sureOnceReadAfterLooks : sureAfterLooks)) {
    // The beat after a look that came late is near, and looks that count are a whole second apart.
    if (looks > 0) await sleep(clock, lookEveryMs, signal);
    else await nextAlignedTick(clock, member.connections().length > 0 ? lookEveryMs : lookAloneEveryMs, signal);
    if (signal.aborted) return false;
    looks = member.wasRemoved() ? looks + 1 : 0;
  }
  return true;
}

/** The error for a member that the others reject as a clone; undefined if they reject it for another reason. */
export function memberCloned(member: Pick<ClusterStore, "connections">, dataDir: string): ConfigError | undefined {
  if (!member.connections().some(({ hasOurKey }) => hasOurKey)) return undefined;
  return new ConfigError(
    `This host is a clone: another host with a copy of ${dataDir} is already connected to the cluster. To add this ` +
      `host as a separate node, run wherry uninstall --data-dir ${dataDir}, and join again under another name. ` +
      "To move the node here, stop it on the other host first",
  );
}

/** What is wrong is the data directory: started again with it, a server ends in the same way. `members`: those that are left. */
export function serverRemoved(
  { dataDir, nodeName }: Pick<Config, "dataDir" | "nodeName">,
  members: readonly Member[],
): ConfigError {
  const urls = members.flatMap((member) => (member.name === nodeName ? [] : (apiUrlOf(member) ?? [])));
  const server = urls[0] ?? "https://ADDRESS-OF-A-SERVER:6443";
  return new ConfigError(
    `This server was removed from its cluster (wherry member remove ${nodeName}), and ${dataDir} no longer belongs to the cluster. ` +
      "Its pods are still running, but are no longer managed. " +
      `To stop them and clean up this host, run: wherry uninstall --data-dir ${dataDir}. ` +
      `To rejoin after that, create a token on that cluster (wherry token create --role server) and run: wherry up --server ${server} --token TOKEN`,
  );
}

export function witnessRemoved(dataDir: string): ConfigError {
  return new ConfigError(
    `This witness was removed from its cluster, and ${dataDir} no longer belongs to the cluster. To clean up this host, run: wherry uninstall --data-dir ${dataDir}. ` +
      "To rejoin after that, create a token on a server (wherry token create --role witness) and run wherry witness with --server and the new --token",
  );
}
