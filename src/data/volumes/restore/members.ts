/**
 * Matches the claims and host paths in a backup with those in the running cluster, and joins them into groups that must
 * be restored together because the same pods use them. These functions do no I/O.
 */

import { groupsOf } from "../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import type { Claim } from "./restored_claims.ts";

/**
 * One member of a group: a PVC, bind mount or host path. `saved` describes it in the backup, and `live` describes it in
 * the cluster. At least one of the two is set.
 */
export interface RestoreGroupMember {
  readonly saved?: Item | undefined;
  readonly live?: Item | undefined;
  /** The name of the PVC to restore into. Absent for a path. */
  readonly claimName?: string | undefined;
  /** The PVC named `claimName`, if it exists. It may be unbound. */
  readonly claim?: Claim | undefined;
}

/** The target namespace, as it is now. */
export interface LiveState {
  readonly namespace: string;
  readonly items: readonly Item[];
  readonly claims: readonly Claim[];
}

export const isHostPath = ({ kind }: Item): boolean => kind === "bind-mount" || kind === "host-path";

/** Whether the item can be restored into a namespace. Volumes without a PVC and system paths cannot. */
export const isRestorableItem = (item: Item): boolean =>
  item.claim !== undefined || (isHostPath(item) && item.coverage.action !== "system");

/** The ID that the item has in another namespace. */
export const idInNamespace = ({ id }: Item, namespace: string): string => id.replace(/\/[^/]+\//, `/${namespace}/`);

/** Pairs a saved item with the live PVC that has the given name. */
export function pairWithClaim(saved: Item, claimName: string, { items, claims }: LiveState): RestoreGroupMember {
  const claim = claims.find(({ metadata }) => metadata.name === claimName);
  return { saved, claimName, claim, live: items.find((item) => item.claim?.metadata.name === claimName) };
}

/**
 * Pairs each saved item with its live counterpart. PVCs are normally matched by name. The PVC for an image's VOLUME
 * path has a random name, so it is matched by item ID instead. That ID stays the same if the service is reinstalled.
 */
export function matchMembers(saved: readonly Item[], state: LiveState): RestoreGroupMember[] {
  const savedClaimNames = new Set(saved.map(({ claim }) => claim?.metadata.name));
  return saved.map((item) => {
    const id = idInNamespace(item, state.namespace);
    if (item.claim === undefined) {
      const paths = state.items.filter(({ path, claim }) => claim === undefined && path === item.path);
      const sameNodePath = paths.find(({ node }) => node === item.node || node === undefined);
      return { saved: item, live: paths.find((each) => each.id === id) ?? sameNodePath };
    }
    const memberByName = pairWithClaim(item, item.claim.metadata.name, state);
    const live = state.items.find((each) => each.id === id && !savedClaimNames.has(each.claim?.metadata.name));
    return memberByName.live === undefined && live?.claim
      ? pairWithClaim(item, live.claim.metadata.name, state)
      : memberByName;
  });
}

/**
 * Partitions the members into groups. Two members are in the same group if a pod uses both, either in the backup or in
 * the cluster. If a pod in the cluster uses a member and also some other item, that item joins the group, because all
 * of a pod's data must stay consistent.
 */
export function partitionIntoGroups(members: readonly RestoreGroupMember[], state: LiveState): RestoreGroupMember[][] {
  const matched = new Set(members.map(({ live }) => live));
  const liveOnlyMembers = groupsOf(state.items)
    .filter(({ items }) => items.some((item) => matched.has(item)))
    .flatMap(({ items }) => items.filter((item) => !matched.has(item)))
    .map((live): RestoreGroupMember => ({ live, claim: live.claim, claimName: live.claim?.metadata.name }));
  const areUsedTogether = (a: RestoreGroupMember, b: RestoreGroupMember) =>
    (a.saved !== undefined && a.saved.group === b.saved?.group) ||
    (a.live !== undefined && a.live.group === b.live?.group);
  let groups: RestoreGroupMember[][] = [];
  for (const member of [...members, ...liveOnlyMembers]) {
    const groupsToMerge = groups.filter((group) => group.some((other) => areUsedTogether(member, other)));
    groups = [...groups.filter((group) => !groupsToMerge.includes(group)), [...groupsToMerge.flat(), member]];
  }
  return groups;
}

/** Returns the member's display name, such as "volume data" or "bind mount /srv/shop/pgdata". */
export function memberDisplayName({ saved, live, claimName }: RestoreGroupMember): string {
  const item = saved ?? live;
  return claimName === undefined ? `${item?.kind.replace("-", " ")} ${item?.path}` : `volume ${claimName}`;
}

/**
 * Chooses the slot for a restored image volume. An "image volume" is the Docker volume that backs a Dockerfile's VOLUME
 * path in a Compose service. All image volumes of one replica share an ID, called a "slot". Older slots sort first.
 *
 * Returns the replica's current slot if it has one, or else a new slot that sorts last. Returns undefined if the
 * service has no image volumes now.
 *
 * The slot from the backup is not reused, because a starting pod takes the oldest slot. A running replica could then
 * switch to the restored volumes at its next restart.
 */
export function slotFor(saved: Item, { namespace, items }: LiveState): string | undefined {
  const replicaOf = (id: string) => id.split("/").slice(0, 4).join("/");
  const replica = replicaOf(idInNamespace(saved, namespace));
  const [service, replicaIndex = "0"] = replica.split("#");
  const slots = items
    .filter(({ id }) => replicaOf(id).split("#")[0] === service)
    .flatMap(({ id, volume }) => {
      const slot = volume && imageVolumeOf(volume)?.slot;
      return slot === undefined ? [] : [{ slot, isSameReplica: replicaOf(id) === replica }];
    });
  const newest = slots
    .map(({ slot }) => slot)
    .sort()
    .at(-1);
  return (
    slots.find(({ isSameReplica }) => isSameReplica)?.slot ?? (newest && `${newest}-${replicaIndex.padStart(3, "0")}`)
  );
}
