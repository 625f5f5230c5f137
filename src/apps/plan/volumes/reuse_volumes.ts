/**
 * Rewrites a converted Compose project so that each volume keeps using its existing data. The conversion alone does not
 * ensure this, for two reasons:
 * - It derives PVC names from volume keys and service names, which can change.
 * - It chooses between a PVC and a host directory based on where the command runs.
 *
 * A mount's `identity` is the data that the Compose file refers to (a named volume, an anonymous volume or a bind
 * source). Its `backing` is where the cluster stores that data. An "image volume" is the PVC that a node creates for a
 * VOLUME path of an image. The "record" is the stored description of the previous deploy.
 */

import { canonicalJson } from "../../../lib/json/fields.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { alignWithRunningTemplate } from "../../compose/pods/running_template.ts";
import { objectName } from "../../compose/project/names.ts";
import type { Backing, DataIdentity, Mount } from "../../compose/service/mounts.ts";
import type { Bundle } from "../../model/bundle.ts";
import { externalPortsOf } from "../../model/objects/exposure.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { podTemplateOf } from "../../model/objects/usage.ts";
import { findByKindAndName, hostnameLabel, isKind, projectOf, replicasOf } from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import { isPostgres, newVolumePath } from "../../model/record/database_container.ts";
import type { RecordedData, RecordedMount } from "../../model/record/record.ts";
import { imageVolumeClaims, isSameBacking, withImageVolumes } from "../../model/record/services.ts";
import { type ServiceChange, serviceChanges } from "../facts/comparison.ts";
import type { ClusterSnapshot } from "../facts/plan.ts";
import { withImageVolumeMounts } from "./image_volume_mounts.ts";
import { withBacking, withPinnedNode, withRecreateStrategy } from "./pod_mounts.ts";

const claimKind = "PersistentVolumeClaim";

export const isSameIdentity = (a: DataIdentity | undefined, b: DataIdentity | undefined): boolean =>
  a !== undefined && b !== undefined && canonicalJson(a) === canonicalJson(b);

export function reuseExistingVolumes(observed: ClusterSnapshot, given: Bundle): { bundle: Bundle; notes: Note[] } {
  if (given.project === undefined) return { bundle: given, notes: [] };
  const bundle = withImageVolumeMounts(observed, given);
  const changes = serviceChanges(observed, bundle);
  const locator = new DataLocator(observed, bundle, changes);
  const rewritten = new Map<Manifest, Manifest>();
  const backings = new Map<string, Backing>();
  const notes: Note[] = [];
  for (const change of changes)
    for (const mount of change.next.mounts) {
      const { manifest, next } = change;
      const backing = locator.backingOf(change, mount);
      if (isSameBacking(backing, mount.backing)) continue;
      backings.set(`${next.name} ${mount.path}`, backing);
      const moved = withBacking(rewritten.get(manifest) ?? manifest, next.name, mount.path, backing);
      rewritten.set(manifest, withRecreateStrategy(withNodeSelectorFor(observed, moved, mount.backing, backing)));
      if (mount.identity?.type === "path" && backing.type !== mount.backing.type)
        notes.push(
          noteOf`KeptStorage: ${mount.path} of ${next.name} stays in ${describeBacking(backing)}, where its data is. ${describeUnused(mount.identity.source, mount.backing)}`,
        );
    }
  const services = bundle.services.map((service) => ({
    ...service,
    mounts: service.mounts.map((mount) => ({
      ...mount,
      backing: backings.get(`${service.name} ${mount.path}`) ?? mount.backing,
    })),
  }));
  const manifests = bundle.manifests.flatMap((manifest) => {
    if (!isKind(manifest, claimKind)) {
      const kept = keepRunningTemplate(observed, rewritten.get(manifest) ?? manifest);
      return [keepRecreateStrategy(observed, kept, changes)];
    }
    const claimBackings = changes.flatMap(({ next }) =>
      next.mounts
        .filter(({ backing }) => backing.type === "claim" && backing.name === manifest.name)
        .map(({ path, backing }) => backings.get(`${next.name} ${path}`) ?? backing),
    );
    const claimNames =
      claimBackings.length === 0
        ? [manifest.name]
        : claimBackings.flatMap((one) => (one.type === "claim" ? one.name : []));
    return [...new Set(claimNames)]
      .filter((name) => locator.shouldApplyClaim(name))
      .map((name) => withClaimName(manifest, name));
  });
  const isNotDuplicateClaim = (one: Manifest) =>
    !isKind(one, claimKind) || findByKindAndName(manifests, claimKind, one.namespace, one.name) === one;
  return { bundle: { ...bundle, manifests: manifests.filter(isNotDuplicateClaim), services }, notes };
}

export function describeBacking(backing: Backing): string {
  switch (backing.type) {
    case "claim":
      return `the claim ${backing.name}`;
    case "hostPath":
      return `${backing.path} on ${backing.node === undefined ? "its server" : `the server ${backing.node}`}`;
    case "nfs":
      return `${backing.server}:${backing.path}`;
    case "imageVolume":
      return "an anonymous volume";
    default:
      return "a copy of its files";
  }
}

export const withClaimName = (claim: Manifest, name: string): Manifest =>
  name === claim.name
    ? claim
    : { ...claim, name, object: { ...claim.object, metadata: { ...claim.object.metadata, name } } };

/**
 * Updates the node selector after a mount's backing has changed.
 * - If the new backing is a host directory, the pod is pinned to that directory's node.
 * - If a PVC replaces a host directory, the pod is normally unpinned, because the PVC's volume may be on another node.
 *   It stays pinned if it has other host paths or published ports, or if the live workload was already pinned.
 */
function withNodeSelectorFor({ objects }: ClusterSnapshot, manifest: Manifest, from: Backing, to: Backing): Manifest {
  if (to.type === "hostPath") return withPinnedNode(manifest, to.node);
  if (from.type !== "hostPath") return manifest;
  const live = findByKindAndName(objects, manifest.kind.kind, manifest.namespace, manifest.name);
  const { volumes = [] } = podTemplateOf(manifest.object)?.spec ?? {};
  const needsHost = volumes.some(({ hostPath }) => hostPath?.type) || externalPortsOf(manifest.object).length > 0;
  const wasPinned = podTemplateOf(live?.object ?? {})?.spec.nodeSelector?.[hostnameLabel] !== undefined;
  return needsHost || wasPinned ? manifest : withPinnedNode(manifest, undefined);
}

/**
 * Adjusts the pod template so that a running service is not moved or restarted needlessly. This affects only services
 * that mount a volume with bind options.
 */
function keepRunningTemplate({ objects }: ClusterSnapshot, manifest: Manifest): Manifest {
  const live = findByKindAndName(objects, manifest.kind.kind, manifest.namespace, manifest.name);
  const object = alignWithRunningTemplate(manifest.object, live && lastApplied(live.object));
  return object === manifest.object ? manifest : { ...manifest, object };
}

/**
 * Keeps the Recreate strategy for a service with image volumes, because a rolling update would give the new pod empty
 * volumes.
 *
 * The node sets Recreate directly on the live Deployment, so the manifest normally does not need to. But if the last
 * applied manifest had a `strategy` and the new one has none, the three-way merge would delete the node's setting. To
 * prevent that, this function adds Recreate to the new manifest.
 */
function keepRecreateStrategy(
  { objects }: ClusterSnapshot,
  manifest: Manifest,
  changes: readonly ServiceChange[],
): Manifest {
  const live = findByKindAndName(objects, "Deployment", manifest.namespace, manifest.name);
  if (live === undefined || JSON.stringify(lastApplied(live.object)?.spec)?.includes('"strategy":') === false)
    return manifest;
  const claims = imageVolumeClaims(objects, manifest.namespace, projectOf(manifest));
  const hasImageVolume = changes
    .filter(({ next }) => next.workload === manifest.name)
    .some(({ next }) => withImageVolumes(next, claims).mounts.some(({ backing }) => backing.type === "imageVolume"));
  return hasImageVolume ? withRecreateStrategy(manifest) : manifest;
}

function describeUnused(source: string, unused: Backing): string {
  if (unused.type !== "hostPath") return `${source} of this host is not used`;
  const options = `{type: none, o: bind, device: ${unused.path}}`;
  return `${source} on ${unused.node ?? "the server"} is not used. To switch to it, without that data, mount a new named volume with driver_opts: ${options}`;
}

/** Finds where the data of each mount is. */
class DataLocator {
  readonly #observed: ClusterSnapshot;
  readonly #bundle: Bundle;
  readonly #changes: readonly ServiceChange[];
  readonly #knownData: RecordedData[];

  constructor(observed: ClusterSnapshot, bundle: Bundle, changes: readonly ServiceChange[]) {
    this.#observed = observed;
    this.#bundle = bundle;
    this.#changes = changes;
    const { services = [], data = [] } = observed.record ?? {};
    const holdsData = ({ backing, isWritable, isFile, omitsFiles, identity }: RecordedMount) =>
      backing.type === "claim"
        ? identity?.type !== "path" || (isWritable && !omitsFiles)
        : backing.type === "hostPath" && isWritable && !isFile;
    const mounts = services.flatMap((service) => service.mounts);
    const inferred = changes.flatMap((change) =>
      change.next.mounts.flatMap((mount) => {
        const old = this.#inferFromLegacyName(change, mount);
        return old === undefined ? [] : [{ ...old, identity: mount.identity }];
      }),
    );
    this.#knownData = [
      ...[...mounts, ...inferred].flatMap((one) =>
        one.identity && holdsData(one) ? [{ identity: one.identity, backing: one.backing }] : [],
      ),
      ...data.filter(({ backing }) => !mounts.some((mount) => mount.identity && isSameBacking(mount.backing, backing))),
    ];
  }

  backingOf(change: ServiceChange, mount: RecordedMount): Backing {
    const { identity, backing } = mount;
    if (identity === undefined) return backing;
    const knownBacking = this.#knownData.find((one) => isSameIdentity(one.identity, identity))?.backing;
    const isBind = identity.type === "path";
    if (knownBacking?.type === "claim") {
      if (backing.type === "claim") return { ...backing, name: knownBacking.name };
      if (isBind && backing.type === "hostPath" && !mount.isFile) return knownBacking;
    }
    if (knownBacking?.type === "hostPath" && knownBacking.node !== undefined && isBind && backing.type === "claim")
      return knownBacking;
    if (backing.type !== "claim" || backing.isExternal) return backing;
    return (
      this.#reusableImageVolume(change, mount) ??
      this.#upgradedClaim(change, backing.name) ??
      this.#resolveClaimNameClash(identity, backing)
    );
  }

  /** An upgrade of PostgreSQL renames the claim. The record forgets that with `down -v`, which an undelete can undo. */
  #upgradedClaim({ next }: ServiceChange, name: string): Backing | undefined {
    // Its image may not have been inspected yet.
    if (!isPostgres(next) && !next.mounts.some(({ path }) => path.startsWith(newVolumePath))) return undefined;
    const pattern = new RegExp(`^-pg${next.description.major ?? "\\d+"}(-\\d+)?$`);
    const { namespace, project, manifests } = this.#bundle;
    const claim = this.#observed.objects
      .filter((one) => isKind(one, claimKind) && projectOf(one) === project && !one.object.metadata?.deletionTimestamp)
      .map((one) => one.name)
      .filter((one) => one.startsWith(name) && pattern.test(one.slice(name.length)))
      .filter((one) => findByKindAndName(manifests, claimKind, namespace, one) === undefined)
      .sort()
      .at(-1);
    return claim === undefined ? undefined : { type: "claim", name: claim };
  }

  /**
   * Whether the deploy applies this PVC. A PVC that was created by a node or by another project is only mounted, not
   * applied.
   */
  shouldApplyClaim(claim: string): boolean {
    const { namespace, project } = this.#bundle;
    const live = this.#findClaim(claim);
    if (live === undefined) return true;
    if (imageVolumeClaims([live], namespace, project).length > 0) return false;
    const isOnClaim = ({ backing }: Pick<Mount, "backing">) => backing.type === "claim" && backing.name === claim;
    const mountedNamedVolumes = this.#observed.otherRecords
      .flatMap(({ id, data = [] }) => (id.namespace === namespace ? data.filter(isOnClaim) : []))
      .concat(this.#knownData.filter(isOnClaim))
      .filter(({ identity }) => identity.type === "volume" && this.#isMounted(identity));
    return projectOf(live) === project || mountedNamedVolumes.length === 0;
  }

  #findClaim(name: string) {
    return findByKindAndName(this.#observed.objects, claimKind, this.#bundle.namespace, name);
  }

  #isMounted(identity: DataIdentity): boolean {
    return this.#changes.some(({ next }) => next.mounts.some((mount) => isSameIdentity(mount.identity, identity)));
  }

  /** For a project without a record, finds the mount's data by the name that versions before 0.2.1 generated. */
  #inferFromLegacyName(
    { before, next }: ServiceChange,
    { identity, path, backing, isWritable }: RecordedMount,
  ): RecordedMount | undefined {
    const { record } = this.#observed;
    const isUnrecordedClaim = (name: string) => {
      const claim = this.#findClaim(name);
      const isRecorded = record?.data?.some((one) => one.backing.type === "claim" && one.backing.name === name);
      return claim !== undefined && projectOf(claim) === this.#bundle.project && !isRecorded;
    };
    const mountOfClaim = (name: string): RecordedMount | undefined =>
      isUnrecordedClaim(name) ? { path, isWritable, backing: { type: "claim", name } } : undefined;
    const old = before?.mounts.find((one) => one.path === path && one.identity === undefined);
    if (identity?.type === "volume") {
      const prefix = `${this.#bundle.projectName ?? this.#bundle.project}_`;
      const key = identity.name.startsWith(prefix) ? identity.name.slice(prefix.length) : "";
      const exists = backing.type !== "claim" || this.#findClaim(backing.name) !== undefined;
      return exists || !/[a-z0-9]/i.test(key) ? undefined : mountOfClaim(objectName(key));
    }
    const generatedClaimName = objectName(`${(before ?? next).name}${path}`);
    if (identity?.type === "anonymous")
      return before?.name === next.name && old ? mountOfClaim(generatedClaimName) : undefined;
    if (identity === undefined) return undefined;
    if (old?.backing.type === "hostPath")
      return old.backing.path.endsWith(identity.source.replace(/^(\.\.?\/)+/, "/")) ? old : undefined;
    const isGenerated = old?.backing.type === "claim" && old.backing.name === generatedClaimName && !old.isFilled;
    return isGenerated ? old : before === undefined ? mountOfClaim(generatedClaimName) : undefined;
  }

  /**
   * If the Compose file now lists one of the image's VOLUME paths as an anonymous volume, returns the existing image
   * volume's PVC for reuse. Applies only to services with a single replica.
   */
  #reusableImageVolume(
    { manifest, next }: ServiceChange,
    { identity, path, backing }: RecordedMount,
  ): Backing | undefined {
    // If a PVC with the generated name already exists, keep using that PVC instead of the image volume. The PVC may
    // hold data even though the record does not list it, because an earlier deploy may not have written a record.
    const hasClaim = backing.type === "claim" && this.#findClaim(backing.name) !== undefined;
    if (identity?.type !== "anonymous" || hasClaim || replicasOf(manifest.object) > 1) return undefined;
    const { namespace, project } = this.#bundle;
    const isInherited = identity.service !== next.name;
    const [only, ...more] = imageVolumeClaims(this.#observed.objects, namespace, project).filter(
      (one) => one.service === identity.service && one.path === path && (isInherited || one.workload === next.workload),
    );
    return only === undefined || more.length > 0 ? undefined : { type: "claim", name: only.claim };
  }

  /**
   * Handles the case in which the generated PVC name is already the name of another volume's PVC.
   * - If the Compose file still mounts the other volume, or if both are bind mounts, they are different volumes. This
   *   volume's PVC name then gets a numeric suffix.
   * - Otherwise, they are assumed to be the same volume with a changed definition (for example, `external` was added or
   *   removed). This volume then takes over the PVC with its data.
   */
  #resolveClaimNameClash(identity: DataIdentity, backing: Backing & { type: "claim" }): Backing {
    const findDataOnClaim = (name: string) =>
      this.#knownData.find((one) => one.backing.type === "claim" && one.backing.name === name);
    const other = findDataOnClaim(backing.name)?.identity;
    if (other === undefined || !(this.#isMounted(other) || (other.type === "path" && identity.type === "path")))
      return backing;
    const isTaken = (name: string) =>
      findDataOnClaim(name) ||
      this.#findClaim(name) ||
      findByKindAndName(this.#bundle.manifests, claimKind, this.#bundle.namespace, name);
    let number = 2;
    while (isTaken(`${backing.name.slice(0, 58)}-${number}`)) number++;
    const unused = { ...backing, name: `${backing.name.slice(0, 58)}-${number}` };
    this.#knownData.push({ identity, backing: unused });
    return unused;
  }
}
