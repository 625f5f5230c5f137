/** `wherry up --recover majority`: continues as a single-server cluster after quorum is permanently lost. */
import { sleep } from "../../env/clock.ts";
import { type EmbeddedStoreOptions, startEmbeddedStore } from "../../store/embedded_store.ts";
import { type ForcedClusterResult, type FoundingMember, forceNewCluster } from "../../store/recovery/new_cluster.ts";
import { containsStore, findDamage } from "../../store/recovery/recovery.ts";

/**
 * How long to wait for the other servers before recovering. It is long enough for servers that were started at the same
 * time to connect.
 */
const peerWaitMs = 30_000;

export interface QuorumRecoveryOptions {
  readonly dataDir: string;
  /** Whether `--recover majority` was given. */
  readonly isRequested: boolean;
}

/**
 * Starts the store. If `--recover majority` is given and no quorum forms within 30 seconds, the store continues as a
 * single-server cluster, and logs which writes may be lost.
 *
 * The flag takes effect only once, because a flag that was forgotten in a unit file could split the cluster at a later
 * restart. To use the flag again, first start the server once without it.
 */
export async function startWithQuorumRecovery(
  options: EmbeddedStoreOptions,
  founder: FoundingMember,
  { dataDir, isRequested }: QuorumRecoveryOptions,
  stopSignal: AbortSignal,
): ReturnType<typeof startEmbeddedStore> {
  const { disk, clock, log, directory } = options;
  const markerPath = `${dataDir}/majority-recovered`;
  if (!isRequested) {
    await disk.remove(markerPath);
    return startEmbeddedStore(options);
  }
  if (await disk.exists(markerPath)) {
    log.warn(
      "ignoring --recover majority because this recovery already ran. Remove the flag; it takes effect again only after one start without it",
    );
    return startEmbeddedStore(options);
  }
  const isDamaged = (await containsStore(disk, directory)) && (await findDamage(disk, directory)).length > 0;
  if (!isDamaged) {
    const store = await startEmbeddedStore(options);
    log.warn("--recover majority: waiting 30 seconds for the other servers to respond", { waitsMs: peerWaitMs });
    const becameReady = store.ready.then(() => true);
    becameReady.catch(() => undefined);
    const hasQuorum = await Promise.race([becameReady, sleep(clock, peerWaitMs, stopSignal).then(() => false)]);
    if (stopSignal.aborted) return store;
    if (hasQuorum) {
      log.info("the cluster has quorum; nothing to recover");
      await disk.writeFileAtomic(markerPath, new Uint8Array(0));
      return store;
    }
    await store.close();
  }
  logRecovery(log, await forceNewCluster(options, founder));
  await disk.writeFileAtomic(markerPath, new Uint8Array(0));
  return startEmbeddedStore(options);
}

/** Logs the result of a recovery. */
function logRecovery(
  log: EmbeddedStoreOptions["log"],
  { oldStorePath, formerMembers, newestWrite }: ForcedClusterResult,
): void {
  // Estimate the time of the newest write from the latest timestamp inside the written object. If the object is
  // encrypted, no timestamp is found and the time is logged as unknown.
  const times = new TextDecoder().decode(newestWrite?.value).match(/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d/g) ?? [];
  const names = formerMembers.map(({ id, name }) => name || id.toString(16)).join(", ");
  log.warn(
    "continuing as a single-server cluster. Any writes that the other servers accepted after this server's newest change are lost; check the most recent changes",
    {
      newestChange: newestWrite?.key ?? "none",
      revision: newestWrite?.revision ?? 0,
      writtenAt: times.length === 0 ? "unknown" : `${times.sort().at(-1)}Z`,
      kept: oldStorePath,
    },
  );
  if (names !== "")
    log.warn(
      "never restart these servers with their old data: run wherry uninstall --keep-program on each, then join them again",
      {
        servers: names,
      },
    );
}
