/**
 * The rules for a node's lease on a replicated volume. The node that holds the volume renews its lease by reading the
 * volume's replica record (an annotation of the PersistentVolume). If the lease expires, a separate guard process
 * freezes the volume's pods. The guard does so only while the volume is "armed" (its automatic failover is active).
 * This module does no I/O.
 */
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import {
  grantsLease,
  type ReplicaRecord,
  replicaRecordOf,
  replicationParameters,
} from "../../../kinds/storage/replicated.ts";
import type { GuardInstruction } from "./guard.ts";

export const leaseMs = 15_000;
export const renewEveryMs = 2000;

export interface Lease {
  /**
   * The volume's epoch, a counter that increases whenever the volume changes nodes. The value is "lost" if this node
   * does not hold the volume, and undefined until the replica record has been read.
   */
  readonly epoch: number | "lost" | undefined;
  /** When the lease expires, in milliseconds since the host booted (see `Guard.nowMs`). */
  readonly expiresAtMs: number;
  /**
   * True if the volume is armed. Also true after a request to arm it has failed or timed out, because that request
   * could still take effect.
   */
  readonly mayBeArmed: boolean;
}

export const noLease: Lease = { epoch: undefined, expiresAtMs: 0, mayBeArmed: false };

export interface ReplicaRecordReadResult {
  /** Undefined if the volume was deleted. */
  readonly record: ReplicaRecord | undefined;
  /** When the request was sent. */
  readonly requestedAtMs: number;
  /** Whether this read is allowed to renew the lease. If `Lease.mayBeArmed` is false, this field is ignored. */
  readonly mayRenew: boolean;
}

export function leaseAfterRead(
  lease: Lease,
  { record, requestedAtMs, mayRenew }: ReplicaRecordReadResult,
  nodeName: string,
): Lease {
  if (record?.holder !== nodeName) return { ...lease, epoch: "lost", expiresAtMs: 0 };
  const mayBeArmed = lease.mayBeArmed || record.armed;
  const isRenewed = grantsLease(record, nodeName) && (mayRenew || !mayBeArmed);
  return { epoch: record.epoch, expiresAtMs: isRenewed ? requestedAtMs + leaseMs : lease.expiresAtMs, mayBeArmed };
}

/** Whether an automatic failover is possible. The lease is worth enforcing only in that case. */
export function canFailOver(volume: Observed<PersistentVolume>, { standby, failoverBlocked }: ReplicaRecord): boolean {
  return (
    replicationParameters(volume).failoverAfterMs !== undefined &&
    standby !== undefined &&
    failoverBlocked === undefined
  );
}

/** Whether the volume's pods need a lease. After failover is turned off, they do until the volume is disarmed. */
export function needsFencing(volume: Observed<PersistentVolume>): boolean {
  return replicationParameters(volume).failoverAfterMs !== undefined || replicaRecordOf(volume)?.armed === true;
}

/** The epochs of a pod's volumes at the time when the pod's sandbox was created, by PersistentVolume name. */
export type Epochs = ReadonlyMap<string, number>;

export function formatEpochs(epochs: Epochs): string {
  return [...epochs].map(([name, epoch]) => `${name}=${epoch}`).join(",");
}

export function parseEpochs(text: string): Epochs {
  return new Map([...text.matchAll(/([^=,]+)=(\d+)/g)].map(([, name = "", epoch]) => [name, Number(epoch)]));
}

/** Whether any of the pod's volumes has changed nodes since the pod started. */
export function hasVolumeMoved(epochs: Epochs, leases: ReadonlyMap<string, Lease>): boolean {
  return [...epochs].some(([name, epoch]) => (leases.get(name)?.epoch ?? epoch) !== epoch);
}

/**
 * Returns the instruction that tells the guard when to freeze or kill the pod, or undefined if the pod uses none of
 * `guardedVolumes`.
 */
export function guardInstructionFor(
  podUid: string,
  epochs: Epochs,
  leases: ReadonlyMap<string, Lease>,
  guardedVolumes: ReadonlySet<string>,
): GuardInstruction | undefined {
  const expiryTimes = [...epochs.keys()]
    .filter((name) => guardedVolumes.has(name))
    .map((name) => leases.get(name)?.expiresAtMs ?? 0);
  if (expiryTimes.length === 0) return undefined;
  return {
    podUid,
    epochs: formatEpochs(epochs),
    until: hasVolumeMoved(epochs, leases) ? "kill" : Math.min(...expiryTimes),
  };
}
