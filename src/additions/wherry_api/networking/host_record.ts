/**
 * A namespace's rights to hostnames, which the leader records in an annotation of the Namespace. The users of a
 * namespace cannot write that object, and every node can read it.
 */
import * as z from "zod/mini";
import type { Namespace } from "../../../kinds/core/namespace.ts";
import type { Observed } from "../../../kinds/kind.ts";

export const hostRecordAnnotation = "wherry.io/hosts";
/** On an Ingress, a Gateway or a route of a host's owner: the other namespaces that may use the host, or "*". */
export const shareHostsAnnotation = "wherry.io/share-hosts-with";

/** The reasons of the events on a rejected Ingress. The leader repeats them until the Ingress is accepted. */
export const hostTakenReason = "HostTaken";
export const tooManyRoutesReason = "TooManyRoutes";
export const rejectionReasons: readonly string[] = [hostTakenReason, tooManyRoutesReason];
export const rejectionEndedReason = "RulesAccepted";
export const rejectionRepeatMs = 600_000;

/** An owner keeps a host for this long after its last object is deleted, so that it can create the object again. */
export const hostReleaseMinutes = 2;

/**
 * - guest: uses the host with the owner's permission.
 * - kept: used the host before the owner could give permission. It lasts until the owner lists its guests.
 * - fallback: like kept, but only for the namespace's wildcards, rules without a host and default backend.
 */
export const hostRoles = ["owner", "kept", "guest", "fallback"] as const;
export type HostRole = (typeof hostRoles)[number];
export type HostRoles = ReadonlyMap<string, HostRole>;

const hosts = z.optional(z.array(z.string()));
const HostRecord = z.object({ uid: z.string(), owner: hosts, kept: hosts, guest: hosts, fallback: hosts });

/** Half of what the API allows for all annotations of an object. */
const maxRecordBytes = 128 * 1024;

/** By host. Undefined if there is no record, or if it was copied from another Namespace object. */
export function recordedHosts({ metadata }: Observed<Namespace>): HostRoles | undefined {
  const text = metadata.annotations?.[hostRecordAnnotation];
  if (text === undefined) return undefined;
  try {
    const record = HostRecord.parse(JSON.parse(text));
    if (record.uid !== metadata.uid) return undefined;
    return new Map(hostRoles.flatMap((role) => (record[role] ?? []).map((host) => [host, role] as const)));
  } catch {
    return undefined;
  }
}

/** Omits what exceeds the size limit, the weakest roles first. */
export function formatHostRecord(uid: string, roles: HostRoles): string {
  const record: z.infer<typeof HostRecord> = { uid };
  let bytes = 0;
  for (const role of hostRoles) {
    const all = [...roles].flatMap(([host, its]) => (its === role ? host : [])).sort();
    const fitting = all.filter((host) => {
      bytes += host.length + 3;
      return bytes <= maxRecordBytes;
    });
    if (fitting.length > 0) record[role] = fitting;
  }
  return JSON.stringify(record);
}
