/** Keeps a fork that someone is working on from expiring, and deletes the forks that have expired. */
import type { Client } from "../../client/client.ts";
import { Informer } from "../../client/informer.ts";
import { retryOnConflict } from "../../client/retry_on_conflict.ts";
import { type Clock, rfc3339, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { ignoreNotFound } from "../../kinds/meta/status_error.ts";
import { childAbortController, untilAborted } from "../../lib/abort.ts";
import { type ForkRecord, forkAnnotation, forkOf, forkOfLabel } from "../../wherry_api/storage/fork.ts";
import { BackupError } from "../backup/backup_error.ts";
import type { VolumeCluster } from "../volumes/cluster.ts";

/** How long a fork outlives the process that works on it. */
export const leaseMs = 60_000;
const renewEveryMs = 15_000;
const checkEveryMs = 5000;

export interface ForkRef {
  readonly name: string;
  readonly uid?: string | undefined;
}

class ForkGone extends BackupError {}

export function updateFork(client: Client, { name, uid }: ForkRef, change: Partial<ForkRecord>): Promise<void> {
  return retryOnConflict(async () => {
    const found = await client.get(namespaceKind, { name }).catch(ignoreNotFound);
    const fork = forkOf(found ?? undefined);
    if (
      !found ||
      fork === undefined ||
      found.metadata.deletionTimestamp ||
      (uid ?? found.metadata.uid) !== found.metadata.uid
    )
      throw new ForkGone(`the fork ${name} was deleted meanwhile`);
    const annotations = { [forkAnnotation]: JSON.stringify({ ...fork, origin: undefined, ...change }) };
    const metadata = { resourceVersion: found.metadata.resourceVersion, annotations };
    await client.patch(namespaceKind, { name }, "application/merge-patch+json", { metadata });
  });
}

/** Renews the fork's expiry until `signal` is aborted. Throws only if the fork is gone. */
export async function keepForkAlive(
  { client, clock }: Pick<VolumeCluster, "client" | "clock">,
  fork: ForkRef,
  signal: AbortSignal,
): Promise<void> {
  for (await sleep(clock, renewEveryMs, signal); !signal.aborted; await sleep(clock, renewEveryMs, signal))
    await updateFork(client, fork, { expiresAt: rfc3339(clock.now() + leaseMs) }).catch((error: unknown) => {
      if (error instanceof ForkGone) throw error;
    });
}

interface ExpiryOptions extends VolumeCluster {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
}

/** Runs on the leader. It sets no timer while no fork can expire. */
export async function deleteExpiredForks(options: ExpiryOptions, signal: AbortSignal): Promise<void> {
  const { client, nodeRpc, clock, log } = options;
  const forks = new Informer(namespaceKind, { ...options, select: { labelSelector: forkOfLabel } });
  let changed: AbortController | undefined;
  forks.on({ add: () => changed?.abort(), update: () => changed?.abort() });
  const watching = forks.run(signal);
  while (!signal.aborted) {
    const expiring = forks.list().filter((one) => forkOf(one)?.expiresAt && !one.metadata.deletionTimestamp);
    changed = expiring.length === 0 ? childAbortController(signal) : undefined;
    for (const namespace of expiring) {
      const { name, uid, resourceVersion } = namespace.metadata;
      const { expiresAt = "", isComplete } = forkOf(namespace) ?? {};
      if (!(Date.parse(expiresAt) <= clock.now())) continue;
      try {
        await client.delete(namespaceKind, { name }, { preconditions: { uid, resourceVersion } });
        log.info("deleted a fork that has expired", { name });
        if (isComplete) continue;
        const { prepareForFork } = await import("../volumes/restore/operations.ts");
        for (const { metadata } of (await client.listAll(nodeKind)).items)
          void nodeRpc.call(metadata.name, prepareForFork, {}, { signal }).catch(() => undefined);
      } catch (error) {
        if (!signal.aborted)
          log.warn("cannot delete a fork that has expired; retrying", { name, error: describeError(error) });
      }
    }
    await (changed === undefined ? sleep(clock, checkEveryMs, signal) : untilAborted(changed.signal));
  }
  await watching;
}
