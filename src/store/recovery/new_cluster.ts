/** Creates a single-member cluster from existing state: a backup, or a member that has permanently lost quorum. */

import { noConf } from "../../raft/types.ts";
import type { Member, MemberDetails } from "../cluster.ts";
import { type Version, versionAt } from "../mvcc/mvcc.ts";
import { randomId } from "../replication/replica.ts";
import type { LoadedSnapshot, SnapshotState } from "../snapshot/format.ts";
import { StoreError } from "../store.ts";
import { fillStore, type RecoveryOptions, readIntactData, replaceStore, revisionsSkipped } from "./recovery.ts";

export interface FoundingMember extends MemberDetails {
  readonly publicKey: string;
}

/**
 * Makes a store in `target`, an empty folder that becomes the store's own by being renamed. The cluster and its member get numbers that nobody
 * had: whoever was a member before is a stranger. History counts as compacted, and revisions go on beyond any that a client may have seen.
 */
export async function createClusterFromState(
  options: RecoveryOptions,
  target: string,
  founder: FoundingMember,
  state: SnapshotState,
  heads: Iterable<Version>,
): Promise<{ readonly revision: number }> {
  const [clusterId, id] = [randomId(options.random), randomId(options.random)];
  const member: Member = { ...founder, id, role: "voter" };
  const revision = state.revision + revisionsSkipped;
  const founded: SnapshotState = {
    ...state,
    clusterId,
    memberId: id,
    conf: { ...noConf, voters: [id] },
    members: [member],
    revision,
    compactRevision: revision,
    alarms: [],
  };
  await fillStore(options, target, founded, heads, { term: state.term, vote: 0n });
  return { revision };
}

/** What goes on, and without whom. */
export interface ForcedClusterResult {
  /** Where the store is kept as it was. */
  readonly aside: string;
  /** The members that are strangers now. */
  readonly left: readonly Member[];
  /** The newest change that is here: what the others took after it is gone. */
  readonly newest: { readonly key: string; readonly revision: number; readonly value: Uint8Array } | undefined;
}

/**
 * For a member whose cluster has lost its majority for good: founds another cluster on all that this one has. Its store is kept beside the new one; a
 * power cut at any moment leaves the one or the other.
 */
export async function forceNewCluster(options: RecoveryOptions, founder: FoundingMember): Promise<ForcedClusterResult> {
  const { state, memberId, clusterId } = await readIntactData(options);
  const left = state.members.list().filter(({ id }) => id !== memberId);
  const frozen = state.freeze({ clusterId, memberId, conf: state.members.conf() });
  let newest: Version | undefined;
  for (const head of frozen.heads()) if (head.modRevision > (newest?.modRevision ?? 0)) newest = head;
  const aside = await replaceStore(options.disk, options.directory, async (target) => {
    await createClusterFromState(options, target, founder, frozen.state, frozen.heads());
  });
  frozen.release();
  return {
    aside,
    left,
    newest: newest && { key: newest.name, revision: newest.modRevision, value: newest.value },
  };
}

/**
 * The newest versions of a snapshot's keys as of `revision`, in order. Throws Compacted or FutureRevision when that is not in it. What hung
 * on a lease that has ended since is left out: it would have ended too.
 */
export function headsAt({ state, versions }: LoadedSnapshot, revision: number): Version[] {
  const oldest = Math.max(1, state.compactRevision);
  if (revision > state.revision || revision < oldest)
    throw new StoreError(
      revision < oldest ? "Compacted" : "FutureRevision",
      `Revision ${revision} is not available: the store holds revisions ${oldest} to ${state.revision}`,
    );
  const leases = new Set(state.leases.map(({ id }) => id));
  const heads: Version[] = [];
  for (const [at, version] of versions.entries()) {
    if (versions[at + 1]?.name === version.name) continue;
    const then = versionAt(version, revision);
    if (then !== undefined && (then.lease === 0n || leases.has(then.lease))) heads.push(then);
  }
  return heads;
}
