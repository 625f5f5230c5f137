/**
 * Volumes of the `replicated` class: the class parameters, the shape of the PersistentVolume, and the record that names
 * the node that may use it. See volumes/replication/DESIGN.md.
 */
import * as z from "zod/mini";
import type { PersistentVolume } from "../core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../core/persistent_volume_claim.ts";
import type { Observed } from "../kind.ts";
import type { Errors } from "../machinery/validation.ts";
import { invalidValue, notSupportedValue } from "../meta/status_error.ts";
import { durationMs, formatTime, timeMs } from "../meta/timestamp.ts";
import type { DeepReadonly } from "../schema.ts";
import { volumeAnnotations } from "./volume_annotations.ts";

/** The provisioner of the class, and the CSI driver name of its volumes. The driver is built into the kubelet. */
export const replicatedDriver = "replicated.wherry.io";
/** Keeps the PersistentVolume until the holder has moved its data to the trash. */
export const replicatedFinalizer = "wherry.io/replicated";
/** On the PersistentVolume: a `ReplicaRecord` as JSON. */
export const replicaAnnotation = "wherry.io/replica";

/** A changed volume is copied to its standby this often. */
export const copyIntervalMs = 10_000;
/** If no round is confirmed for this long, the holder records the copy's age, even while still Protected. */
export const stallMs = 25_000;
/** How long the record stays in Fencing: the holder's lease (15 s), its watchdog (10 s) and a margin (5 s). */
export const fencingMs = 30_000;
const defaultMaxLossMs = 60_000;
const minMaxLossMs = 2 * copyIntervalMs;

type Texts = Readonly<Record<string, string>>;

export interface ReplicationParameters {
  /** How long after the holder is lost the standby takes over. Undefined if promotion is manual. */
  readonly failoverAfterMs: number | undefined;
  /** The volume is Behind, and does not fail over automatically, if its copy lacks writes that are this old. */
  readonly maxLossMs: number;
}

const minDurationsMs = new Map([
  ["failoverAfter", fencingMs],
  ["maxLoss", minMaxLossMs],
]);

/** Validates the `parameters` of a StorageClass whose provisioner is `replicatedDriver`. */
export function checkReplicationParameters(parameters: Texts, path: string): Errors {
  return Object.entries(parameters).flatMap(([key, value]) => {
    const minMs = minDurationsMs.get(key);
    if (minMs === undefined) return [notSupportedValue(path, key, [...minDurationsMs.keys()])];
    if ((durationMs(value) ?? 0) >= minMs) return [];
    return [invalidValue(`${path}[${key}]`, value, `must be a duration of at least ${minMs / 1000}s, such as "60s"`)];
  });
}

/** A volume has a copy of its class's parameters in `spec.csi.volumeAttributes`. */
export function replicationParameters({ spec }: Observed<PersistentVolume>): ReplicationParameters {
  const { failoverAfter = "", maxLoss = "" } = spec.csi?.volumeAttributes ?? {};
  const failoverAfterMs = durationMs(failoverAfter);
  return {
    failoverAfterMs: failoverAfterMs === undefined ? undefined : Math.max(failoverAfterMs, fencingMs),
    maxLossMs: Math.max(durationMs(maxLoss) ?? defaultMaxLossMs, minMaxLossMs),
  };
}

export const replicaStates = [
  /** There is no standby. */
  "Alone",
  /** The standby has no complete copy of this epoch yet. */
  "Copying",
  /** The standby has every write that is older than `maxLoss`. */
  "Protected",
  /** The standby's copy is too old or incomplete; `reason` has the cause. */
  "Behind",
  /** The pods are stopping, so that the standby can take over without loss. */
  "Switching",
  /** The holder must stop writing: it may not renew its lease. */
  "Fencing",
  /** The new holder is turning its copy into the volume. */
  "Promoting",
  /** The record disagrees with a pool. No pod starts until an administrator chooses a copy. */
  "Conflict",
] as const;
export type ReplicaState = (typeof replicaStates)[number];

const ReplicaRecord = z.object({
  version: z.literal(1),
  /** Incremented on every change of the record, to distinguish repeated entries into the same state. */
  sequence: z.int(),
  /** Increases with every change of the holder. At most one node ever holds an epoch. */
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
   * The standby has every write up to this time. It is set while copying has stalled, also if the holder is lost. It is
   * absent while copies arrive on time, because rounds do not write to the store, and if there is no copy.
   */
  copiedAt: z.optional(z.string()),
  /** True while the holder's guard enforces the lease. Only then may the volume fail over automatically. */
  armed: z.boolean(),
  /** Why a volume with `failoverAfter` would not fail over now, if the cause is not its state or `armed`. */
  failoverBlocked: z.optional(z.string()),
  /** The replicated volumes that workloads use together, sorted and including this one. Absent if there is no other. */
  group: z.optional(z.array(z.string())),
  /** True once the holder has delivered a round of the whole group to a standby that keeps complete rounds. */
  copiedTogether: z.optional(z.boolean()),
  /**
   * With `failoverAfter`: the copy that equals the idle volume. Failing over to it loses no data, whatever its age.
   */
  idleCopy: z.optional(z.string()),
  /** The standbys that had no space for the copy since the volume was last Protected. */
  noSpaceOn: z.optional(z.array(z.string())),
  /** The node that an administrator chose as the next holder of the group. */
  requested: z.optional(
    z.object({
      node: z.string(),
      action: z.enum(["switchover", "promote"]),
      /** The highest epoch in any pool when the choice was made. The next epoch is above it. */
      afterEpoch: z.optional(z.int()),
      /** A kept snapshot on that node to continue from. */
      snapshot: z.optional(z.string()),
      /** True if the group may continue from different instants. */
      allowMixed: z.optional(z.boolean()),
    }),
  ),
  /** How this epoch began. Absent in the first epoch. */
  promotion: z.optional(
    z.object({
      from: z.string(),
      at: z.string(),
      kind: z.enum(["switchover", "automatic", "manual", "chosen"]),
      /** The snapshot that the new holder continues from (default: its own data, or else its newest copy). */
      snapshot: z.optional(z.string()),
      /** In the record that commits a group's promotion: the other volumes, and what each continues from. */
      followers: z.optional(z.array(z.object({ volume: z.string(), snapshot: z.optional(z.string()) }))),
    }),
  ),
});
export type ReplicaRecord = DeepReadonly<z.infer<typeof ReplicaRecord>>;

export function isReplicated({ spec }: Observed<PersistentVolume>): boolean {
  return spec.csi?.driver === replicatedDriver;
}

/** Undefined for other volumes, and if the record is missing, damaged or too new. No node may mount such a volume. */
export function replicaRecordOf(volume: Observed<PersistentVolume>): ReplicaRecord | undefined {
  const text = volume.metadata.annotations?.[replicaAnnotation];
  if (text === undefined || !isReplicated(volume)) return undefined;
  try {
    return ReplicaRecord.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}

export function firstReplicaRecord(holder: string, nowMs: number): ReplicaRecord {
  return { version: 1, sequence: 1, epoch: 1, holder, state: "Alone", since: formatTime(nowMs), armed: false };
}

/**
 * The compare-and-swap: a JSON merge patch that replaces the record, and fails with 409 Conflict if the volume has
 * changed since it was read. `changeRecord` in volumes/replication/change_record.ts sends it and retries.
 */
export function replicaRecordPatch(volume: Observed<PersistentVolume>, next: ReplicaRecord, nowMs: number): unknown {
  const old = replicaRecordOf(volume);
  const since = old?.state === next.state && old.epoch === next.epoch ? old.since : formatTime(nowMs);
  const record: ReplicaRecord = { ...next, sequence: (old?.sequence ?? 0) + 1, since };
  const { uid, resourceVersion } = volume.metadata;
  return { metadata: { uid, resourceVersion, annotations: { [replicaAnnotation]: JSON.stringify(record) } } };
}

/** Why a new pod may not use the volume on this node, or undefined if it may. */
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

/** Whether a linearizable read that returned this record renews the node's lease. */
export function grantsLease(record: ReplicaRecord | undefined, nodeName: string): boolean {
  return record?.holder === nodeName && record.state !== "Fencing";
}

/**
 * The record after the holder has armed or disarmed its guard, or undefined if the node may not change that now. The
 * holder arms after its guard enforces the lease, and releases the guard only after the disarmed record is committed.
 */
export function withArmed(record: ReplicaRecord, nodeName: string, armed: boolean): ReplicaRecord | undefined {
  return grantsLease(record, nodeName) ? { ...record, armed } : undefined;
}

/**
 * How far the standby's copy lags, from the record alone: 0 while copies arrive on time, and undefined if there is no
 * copy. The `copyStatus` operation on the standby has the exact figure.
 */
export function copyAgeMs({ state, copiedAt }: ReplicaRecord, nowMs: number): number | undefined {
  const copiedAtMs = timeMs(copiedAt);
  if (copiedAtMs !== undefined) return Math.max(0, nowMs - copiedAtMs);
  return state === "Protected" || state === "Switching" ? 0 : undefined;
}

interface VolumeClass {
  readonly metadata?: { readonly name?: string | undefined } | undefined;
  readonly parameters?: Texts | undefined;
  readonly reclaimPolicy?: string | undefined;
}

/** The volume for a claim. It has no node affinity, which is immutable: the scheduler follows the record instead. */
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
