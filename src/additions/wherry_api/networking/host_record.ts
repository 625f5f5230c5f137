/**
 * A namespace's rights to hostnames, which the leader records in an annotation of the Namespace. The users of a
 * namespace cannot write that object, and every node can read it.
 */
import * as z from "zod/mini";
import type { Namespace } from "../../../kinds/core/namespace.ts";
import type { Observed } from "../../../kinds/kind.ts";

export const hostRecordAnnotation = "wherry.io/hosts";
/**
 * A host's owner sets this on an Ingress, a Gateway or a route. It lists the other namespaces that may use the host, or
 * is "*".
 */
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
 * The roles that a namespace can have for a host, strongest first.
 *
 * An "owner" controls the host, and a "guest" uses it with the owner's permission. "kept" means that the namespace used
 * the host before the owner could give permission, and lasts until the owner lists its guests. "fallback" is like
 * "kept", but covers only the namespace's wildcards, rules without a host and default backend.
 */
export const hostRoles = ["owner", "kept", "guest", "fallback"] as const;
export type HostRole = (typeof hostRoles)[number];
export type HostRoles = ReadonlyMap<string, HostRole>;

const hosts = z.optional(z.array(z.string()));
const HostRecord = z.object({ uid: z.string(), owner: hosts, kept: hosts, guest: hosts, fallback: hosts });

/** Half of what the API allows for all annotations of an object. */
const maxRecordBytes = 128 * 1024;

/** The namespace's role for each host. Undefined if there is no record, or if it was copied from another Namespace. */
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

/** Serializes the record. If it would exceed the size limit, hosts are omitted, starting with the weakest roles. */
export function formatHostRecord(uid: string, roles: HostRoles): string {
  const record: z.infer<typeof HostRecord> = { uid };
  let bytes = 0;
  for (const role of hostRoles) {
    const hostsWithRole = [...roles].flatMap(([host, hostRole]) => (hostRole === role ? host : [])).sort();
    const fitting = hostsWithRole.filter((host) => {
      bytes += host.length + 3;
      return bytes <= maxRecordBytes;
    });
    if (fitting.length > 0) record[role] = fitting;
  }
  return JSON.stringify(record);
}
