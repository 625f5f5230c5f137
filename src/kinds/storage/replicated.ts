/**
 * Defines volumes of the `replicated` StorageClass: the class parameters, the PersistentVolume, and the replica record
 * that stores the replication state. See src/data/volumes/replication/DESIGN.md. Terms:
 * - Holder: the primary node, whose pods write to the volume.
 * - Standby: the node that receives copies.
 * - Epoch: the period during which one node is the holder.
 * - Lease: the holder's time-limited permission to write, which it must keep renewing.
 * - Group: a set of volumes that workloads use together.
 */
import * as z from "zod/mini";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import type { Deployment } from "../apps/deployment.ts";
import type { PersistentVolume } from "../core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../core/persistent_volume_claim.ts";
import type { Pod } from "../core/pod.ts";
import type { Observed } from "../kind.ts";
import type { Errors } from "../machinery/validation.ts";
import { invalidValue, notSupportedValue } from "../meta/status_error.ts";
import { formatTime, parseGoDurationMs, timeMs } from "../meta/timestamp.ts";
import type { DeepReadonly } from "../schema.ts";
import { failoverAfterAnnotation, fencingMs, replicatedDriver } from "./failover_setting.ts";
import { volumeAnnotations } from "./volume_annotations.ts";

export { failoverAfterAnnotation, fencingMs, replicatedDriver };

/** The finalizer that keeps the PersistentVolume until the holder has moved the volume's data to the trash. */
export const replicatedFinalizer = "wherry.io/replicated";
/** The PersistentVolume annotation that stores the `ReplicaRecord` as JSON. */
export const replicaAnnotation = "wherry.io/replica";

/** The leader repeats these parts of the record on the claim, because a namespace's users cannot read volumes. */
export const holderAnnotation = "wherry.io/holder";
export const standbyObstacleAnnotation = "wherry.io/standby-obstacle";
/**
 * Marks the Services and Deployments of an app with `--sync-writes`. The leader repeats it on the app's volumes. See
 * src/data/volumes/output_gate/DESIGN.md.
 */
export const syncWritesAnnotation = "wherry.io/sync-writes";
/** Marks a Node that has cordoned itself, because its host is shutting down. */
export const shutdownAnnotation = "wherry.io/cordoned-for-shutdown";

/** How often a changed volume is copied to its standby. */
export const copyIntervalMs = 10_000;
/**
 * How long the holder waits for the standby to confirm a copy before it considers copying stalled. The holder then
 * records the time of the last confirmed copy in `copiedAt`, even if the lag is still small enough for the state
 * Protected.
 */
export const copyStallTimeoutMs = 25_000;
const defaultMaxLossMs = 60_000;
const maxLossLowerBoundMs = 2 * copyIntervalMs;

type StringMap = Readonly<Record<string, string>>;

export interface ReplicationParameters {
  /** The delay between the holder's failure and the standby's promotion. Undefined if promotion is manual. */
  readonly failoverAfterMs: number | undefined;
  /**
   * The maximum acceptable data loss. If the standby lags by more than this time, the volume enters the state Behind
   * and does not fail over automatically.
   */
  readonly maxLossMs: number;
}

const minDurationsMs = new Map([
  ["failoverAfter", fencingMs],
  ["maxLoss", maxLossLowerBoundMs],
]);

/** Validates the `parameters` of a StorageClass whose provisioner is `replicatedDriver`. */
export function checkReplicationParameters(parameters: StringMap, path: string): Errors {
  return Object.entries(parameters).flatMap(([key, value]) => {
    const minMs = minDurationsMs.get(key);
    if (minMs === undefined) return [notSupportedValue(path, key, [...minDurationsMs.keys()])];
    if ((parseGoDurationMs(value) ?? 0) >= minMs) return [];
    return [invalidValue(`${path}[${key}]`, value, `must be a duration of at least ${minMs / 1000}s, such as "60s"`)];
  });
}

/** Returns a volume's replication parameters, which were copied from its class into `spec.csi.volumeAttributes`. */
export function replicationParameters({ metadata, spec }: Observed<PersistentVolume>): ReplicationParameters {
  const { failoverAfter = "", maxLoss = "" } = spec.csi?.volumeAttributes ?? {};
  const failoverAfterMs = parseGoDurationMs(metadata.annotations?.[failoverAfterAnnotation] ?? failoverAfter);
  return {
    failoverAfterMs: failoverAfterMs === undefined ? undefined : Math.max(failoverAfterMs, fencingMs),
    maxLossMs: Math.max(parseGoDurationMs(maxLoss) ?? defaultMaxLossMs, maxLossLowerBoundMs),
  };
}

export const replicaStates = [
  /** There is no standby. */
  "Alone",
  /** The standby has no complete copy of this epoch yet. */
  "Copying",
  /** The standby lags by at most `maxLoss`. */
  "Protected",
  /** The standby's copy is too old or incomplete; `reason` has the cause. */
  "Behind",
  /** The pods are stopping, so that the standby can take over without loss. */
  "Switching",
  /** The holder must stop writing: it may not renew its lease. */
  "Fencing",
  /** The new holder is turning its copy into the volume. */
  "Promoting",
  /** The record contradicts the data on a node's disk. No pod starts until an administrator chooses a copy. */
  "Conflict",
] as const;
export type ReplicaState = (typeof replicaStates)[number];

const ReplicaRecord = z.object({
  version: z.literal(1),
  /** Incremented on every change, so that two records differ even if the volume has returned to an earlier state. */
  sequence: z.int(),
  /** Increases whenever the holder changes. Each epoch has at most one holder. */
  epoch: z.int().check(z.positive()),
  /** The only node that may mount the volume. */
  holder: z.string().check(z.minLength(1)),
  standby: z.optional(z.string().check(z.minLength(1))),
  state: z.enum(replicaStates),
  /** When the state was entered, in RFC 3339. */
  since: z.string(),
  /** A human-readable reason for the state. */
  reason: z.optional(z.string()),
  /**
   * The time of the standby's newest copy: the standby has every write made before this time. It is set only if a copy
   * exists and copying has stalled, for example because the holder has failed. While copies arrive on time, the field
   * is absent, so that the record is not rewritten for each copy.
   */
  copiedAt: z.optional(z.string()),
  /**
   * True while self-fencing is active: the holder stops writes when its lease expires. Automatic failover requires
   * self-fencing.
   */
  armed: z.boolean(),
  /**
   * The reason why automatic failover is currently impossible although `failoverAfter` is configured. Not set if the
   * reason is already clear from `state` or `armed`.
   */
  failoverBlocked: z.optional(z.string()),
  /** Why the volume's workloads would not start on the standby, and the remedy. */
  standbyObstacle: z.optional(z.string()),
  /** True if `standbyObstacle` is only a fetch of an image that has recently begun. */
  standbyIsFetching: z.optional(z.boolean()),
  /** True while the standby's host is shutting down, so that responses do not wait for it. */
  standbyIsStopping: z.optional(z.boolean()),
  /** The epoch in which the holder has found that its pool lacks the volume. It counts only in the state Behind. */
  dataLostInEpoch: z.optional(z.int()),
  /**
   * The sorted names of all volumes in this volume's group, including this volume. Absent if the volume is used alone.
   */
  group: z.optional(z.array(z.string())),
  /** True once the standby has copies of all the group's volumes that were taken at the same instant. */
  copiedTogether: z.optional(z.boolean()),
  /**
   * The name of the last copied snapshot, if the holder has written nothing since that snapshot. A failover to it loses
   * no data, however old it is. Set only if `failoverAfter` is configured.
   */
  idleCopy: z.optional(z.string()),
  /** Set while the standby has every confirmed write. Only a volume with `syncWritesAnnotation` has it. */
  inSync: z.optional(z.literal(true)),
  /** The standbys that ran out of space for the copy since the volume was last Protected. */
  noSpaceOn: z.optional(z.array(z.string())),
  /** An administrator's request to make a specific node the group's next holder. */
  requested: z.optional(
    z.object({
      node: z.string(),
      action: z.enum(["switchover", "promote"]),
      /** The highest epoch stored on any node's disk at the time of the request. The next epoch must be higher. */
      afterEpoch: z.optional(z.int()),
      /** The snapshot to resume from. It is one of the snapshots that `node` has retained. */
      snapshot: z.optional(z.string()),
      /** True if the group's volumes may resume from different points in time. */
      allowMixed: z.optional(z.boolean()),
    }),
  ),
  /** The last holders that were lost while their group was in sync. It outlasts `promotion`. */
  lostInSync: z.optional(z.array(z.object({ node: z.string(), epoch: z.int() }))),
  /** How this epoch began. Absent in the first epoch. */
  promotion: z.optional(
    z.object({
      from: z.string(),
      at: z.string(),
      /** In a failover, the earliest time at which the former holder can have failed. */
      lostAt: z.optional(z.string()),
      // The cause of the promotion:
      // - "switchover": a planned move without data loss.
      // - "automatic": a failover.
      // - "manual": a user promoted the standby's newest copy.
      // - "chosen": a user selected another node or a specific snapshot, or resolved a conflict.
      kind: z.enum(["switchover", "automatic", "manual", "chosen"]),
      /** The snapshot that the new holder resumes from (default: its existing volume data, or else its newest copy). */
      snapshot: z.optional(z.string()),
      /**
       * The group's other volumes, each with the snapshot that it resumes from. The promotion of a whole group is
       * committed by writing the record of just one of its volumes. Only that volume's record has this field.
       */
      followers: z.optional(z.array(z.object({ volume: z.string(), snapshot: z.optional(z.string()) }))),
      /** Set if every record of the group had `inSync`, so that no confirmed write is missing. */
      wasInSync: z.optional(z.literal(true)),
      /** The new holder's boot and uptime when it ended Promoting. */
      tookOver: z.optional(z.object({ bootId: z.string(), uptimeMs: z.number() })),
      /** In a switchover, the time for which the former holder's data could not have lost a write. */
      dataAgeMs: z.optional(z.number()),
    }),
  ),
});
export type ReplicaRecord = DeepReadonly<z.infer<typeof ReplicaRecord>>;

export function isReplicated({ spec }: Observed<PersistentVolume>): boolean {
  return spec.csi?.driver === replicatedDriver;
}

/**
 * Returns the volume's replica record. Returns undefined if the volume is not replicated, or if the record is missing,
 * corrupt or from a newer release. No node may mount a replicated volume without a readable record.
 */
export function replicaRecordOf(volume: Observed<PersistentVolume>): ReplicaRecord | undefined {
  const text = volume.metadata.annotations?.[replicaAnnotation];
  if (text === undefined || !isReplicated(volume)) return undefined;
  return tryParseJsonAs(ReplicaRecord, text);
}

export function firstReplicaRecord(holder: string, nowMs: number): ReplicaRecord {
  return { version: 1, sequence: 1, epoch: 1, holder, state: "Alone", since: formatTime(nowMs), armed: false };
}

export const canBeInSync = ({ state, standbyIsStopping }: ReplicaRecord): boolean =>
  (state === "Protected" || state === "Switching" || state === "Fencing") && !standbyIsStopping;

/**
 * Returns a JSON merge patch that replaces the record with compare-and-swap semantics: it fails with 409 Conflict if
 * the volume has changed since it was read. `changeRecord` in src/data/volumes/replication/change_record.ts sends
 * the patch and retries. `inSync` is dropped unless it can still be true of the same copy.
 */
export function replicaRecordPatch(volume: Observed<PersistentVolume>, next: ReplicaRecord, nowMs: number) {
  const old = replicaRecordOf(volume);
  const since = old?.state === next.state && old.epoch === next.epoch ? old.since : formatTime(nowMs);
  const isSameCopy = old?.epoch === next.epoch && old.standby === next.standby && `${old.group}` === `${next.group}`;
  const inSync = isSameCopy && canBeInSync(next) ? next.inSync : undefined;
  const record: ReplicaRecord = { ...next, sequence: (old?.sequence ?? 0) + 1, since, inSync };
  const { uid, resourceVersion } = volume.metadata;
  return { metadata: { uid, resourceVersion, annotations: { [replicaAnnotation]: JSON.stringify(record) } } };
}

/** Returns the reason why a new pod may not use the volume on this node, or undefined if it may. */
export function whyNotMountable(record: ReplicaRecord | undefined, nodeName: string): string | undefined {
  if (record === undefined) return `its annotation ${replicaAnnotation} is missing or unreadable`;
  const { state, holder, standby, reason } = record;
  if (state === "Conflict") return `its copies disagree: ${reason}`;
  if (holder !== nodeName) return `node ${holder} holds it`;
  if (state === "Switching") return `it is moving to node ${standby}`;
  if (state === "Fencing") return `it is failing over to node ${standby}`;
  if (state === "Promoting") return `node ${holder} is still taking it over${reason ? `: ${reason}` : ""}`;
  return undefined;
}

/** Whether this record allows the node to renew its lease. The record must come from a linearizable read. */
export function grantsLease(record: ReplicaRecord | undefined, nodeName: string): boolean {
  return record?.holder === nodeName && record.state !== "Fencing";
}

/**
 * Returns the record with `armed` updated, or undefined if the node may not change that field now. The record must
 * never say `armed` while self-fencing is off. So the holder enables self-fencing before it sets `armed`, and disables
 * self-fencing only after `armed: false` is committed.
 */
export function withArmed(record: ReplicaRecord, nodeName: string, armed: boolean): ReplicaRecord | undefined {
  return grantsLease(record, nodeName) ? { ...record, armed } : undefined;
}

/**
 * Estimates the replication lag from the record alone: 0 while copies arrive on time, and undefined if there is no
 * copy. For the exact lag, call `copyStatusOperation` on the standby.
 */
export function estimateReplicationLagMs({ state, copiedAt }: ReplicaRecord, nowMs: number): number | undefined {
  const copiedAtMs = timeMs(copiedAt);
  if (copiedAtMs !== undefined) return Math.max(0, nowMs - copiedAtMs);
  return state === "Protected" || state === "Switching" ? 0 : undefined;
}

export const hasSyncWritesMark = (object: { readonly metadata?: { readonly annotations?: StringMap | undefined } }) =>
  object.metadata?.annotations?.[syncWritesAnnotation] === "true";

/**
 * Returns the claims that the marked Deployments mount, as "NAMESPACE/NAME". Their pods count too, because a pod of an
 * earlier template can still write.
 */
export function syncedClaimsOf(deployments: readonly Observed<Deployment>[], pods: readonly Observed<Pod>[]): string[] {
  const keys = deployments.filter(hasSyncWritesMark).flatMap(({ metadata: { namespace, name }, spec }) => {
    const isOwn = ({ metadata }: Observed<Pod>) =>
      metadata.namespace === namespace &&
      metadata.ownerReferences?.some((owner) => owner.name === `${name}-${metadata.labels?.["pod-template-hash"]}`);
    return [spec.template, ...pods.filter(isOwn)]
      .flatMap((one) => one?.spec?.volumes ?? [])
      .flatMap(({ persistentVolumeClaim: claim }) => (claim === undefined ? [] : `${namespace}/${claim.claimName}`));
  });
  return [...new Set(keys)];
}

/** Whether the volume has `--sync-writes`, and its standby may lack confirmed writes. */
export const isUnprotected = (volume: Observed<PersistentVolume>): boolean =>
  hasSyncWritesMark(volume) && replicaRecordOf(volume)?.inSync !== true;

/**
 * Returns what happens to an app with these volumes if their holder is lost.
 * - "manual": it waits for the holder, or for a person.
 * - "lastSeconds": it fails over without its last writes.
 * - "inSync": it fails over with every confirmed write.
 * - "unprotected": it has `--sync-writes`, but waits, because a standby may lack confirmed writes or it is not armed.
 */
export function promiseOf(
  volumes: readonly Observed<PersistentVolume>[],
): "manual" | "lastSeconds" | "inSync" | "unprotected" {
  if (volumes.some((volume) => !isReplicated(volume) || replicationParameters(volume).failoverAfterMs === undefined))
    return "manual";
  const isArmed = volumes.every((volume) => replicaRecordOf(volume)?.armed);
  if (volumes.some(isUnprotected)) return "unprotected";
  if (volumes.length > 0 && volumes.every(hasSyncWritesMark)) return isArmed ? "inSync" : "unprotected";
  return isArmed ? "lastSeconds" : "manual";
}

interface VolumeClass {
  readonly metadata?: { readonly name?: string | undefined } | undefined;
  readonly parameters?: StringMap | undefined;
  readonly reclaimPolicy?: string | undefined;
}

/**
 * Builds the PersistentVolume for a claim. The volume has no node affinity, because that field is immutable and the
 * holder can change. The scheduler places pods on the record's holder instead.
 */
export function replicatedVolume(
  claim: Observed<PersistentVolumeClaim>,
  storageClass: VolumeClass,
  holder: string,
  nowMs: number,
): PersistentVolume & { readonly metadata: { readonly name: string } } {
  const { namespace = "", name, uid, resourceVersion } = claim.metadata;
  const volumeName = `pvc-${uid}`;
  return {
    metadata: {
      name: volumeName,
      annotations: {
        [volumeAnnotations.provisionedBy]: replicatedDriver,
        [replicaAnnotation]: JSON.stringify(firstReplicaRecord(holder, nowMs)),
      },
      finalizers: [replicatedFinalizer],
    },
    spec: {
      accessModes: [...(claim.spec.accessModes ?? [])],
      capacity: { storage: claim.spec.resources?.requests?.storage ?? "0" },
      claimRef: { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace, name, uid, resourceVersion },
      csi: { driver: replicatedDriver, volumeHandle: volumeName, volumeAttributes: { ...storageClass.parameters } },
      persistentVolumeReclaimPolicy: storageClass.reclaimPolicy ?? "Delete",
      storageClassName: storageClass.metadata?.name ?? "",
      volumeMode: "Filesystem",
    },
  };
}
