/**
 * Creates a single-member cluster from a backup, or from a surviving member's data after quorum is permanently lost.
 */

import { noConf } from "../../raft/types.ts";
import type { Member, MemberDetails } from "../cluster.ts";
import { type Version, versionAt } from "../mvcc/mvcc.ts";
import { randomId } from "../replication/replica.ts";
import type { LoadedSnapshot, SnapshotState } from "../snapshot/format.ts";
import { StoreError } from "../store.ts";
import {
  type RecoveryOptions,
  readIntactData,
  replaceStore,
  revisionBumpAfterLoss,
  writeStoreFiles,
} from "./recovery.ts";

export interface FoundingMember extends MemberDetails {
  readonly publicKey: string;
}

/**
 * Creates a store in the empty directory `target`, which the caller then renames into place. The cluster and its member
 * get new IDs, so former members cannot connect. All history is marked as compacted, and the revision jumps past any
 * revision that a client may have seen.
 */
export async function createClusterFromState(
  options: RecoveryOptions,
  target: string,
  self: FoundingMember,
  state: SnapshotState,
  latestVersions: Iterable<Version>,
): Promise<{ readonly revision: number }> {
  const clusterId = randomId(options.random);
  const id = randomId(options.random);
  const member: Member = { ...self, id, role: "voter" };
  const revision = state.revision + revisionBumpAfterLoss;
  const initialState: SnapshotState = {
    ...state,
    clusterId,
    memberId: id,
    conf: { ...noConf, voters: [id] },
    members: [member],
    revision,
    compactRevision: revision,
    alarms: [],
  };
  await writeStoreFiles(options, target, initialState, latestVersions, { term: state.term, vote: 0n });
  return { revision };
}

/** The result of `forceNewCluster`. */
export interface ForcedClusterResult {
  /** The directory to which the old store was moved. */
  readonly oldStorePath: string;
  /** The former members that are not part of the new cluster. */
  readonly formerMembers: readonly Member[];
  /**
   * The most recent write that this member had stored. Any later writes existed only on other members, and are lost.
   */
  readonly newestWrite: { readonly key: string; readonly revision: number; readonly value: Uint8Array } | undefined;
}

/**
 * Creates a single-member cluster from this member's data after quorum is permanently lost. The old store is kept next
 * to the new one. A power failure at any point leaves either the old or the new store in place.
 */
export async function forceNewCluster(options: RecoveryOptions, self: FoundingMember): Promise<ForcedClusterResult> {
  const { state, memberId, clusterId } = await readIntactData(options);
  const formerMembers = state.members.list().filter(({ id }) => id !== memberId);
  const frozen = state.freeze({ clusterId, memberId, conf: state.members.raftConfState() });
  let newest: Version | undefined;
  for (const head of frozen.heads()) if (head.modRevision > (newest?.modRevision ?? 0)) newest = head;
  const oldStorePath = await replaceStore(options.disk, options.directory, async (target) => {
    await createClusterFromState(options, target, self, frozen.state, frozen.heads());
  });
  frozen.release();
  return {
    oldStorePath,
    formerMembers,
    newestWrite: newest && { key: newest.name, revision: newest.modRevision, value: newest.value },
  };
}

/**
 * Returns each key's version at `revision`, in key order. Throws Compacted or FutureRevision if the snapshot lacks that
 * revision. A key is omitted if its lease no longer exists in the snapshot, because a key must not outlive its lease.
 */
export function keyVersionsAt({ state, versions }: LoadedSnapshot, revision: number): Version[] {
  const oldestRevision = Math.max(1, state.compactRevision);
  if (revision > state.revision || revision < oldestRevision)
    throw new StoreError(
      revision < oldestRevision ? "Compacted" : "FutureRevision",
      `Revision ${revision} is not available: the store holds revisions ${oldestRevision} to ${state.revision}`,
    );
  const leaseIds = new Set(state.leases.map(({ id }) => id));
  const versionsAtRevision: Version[] = [];
  for (const [at, version] of versions.entries()) {
    // `versions` is sorted by key. Use only each key's last version, from which `versionAt` reaches the older ones.
    if (versions[at + 1]?.name === version.name) continue;
    const versionAtRevision = versionAt(version, revision);
    if (versionAtRevision !== undefined && (versionAtRevision.lease === 0n || leaseIds.has(versionAtRevision.lease)))
      versionsAtRevision.push(versionAtRevision);
  }
  return versionsAtRevision;
}
