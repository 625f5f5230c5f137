/**
 * Records which Ingress and Gateway hostnames ("hosts") a namespace may use. The leader stores this in an annotation on
 * the Namespace, which the namespace's users cannot write and every node can read.
 */
import * as z from "zod/mini";
import type { Namespace } from "../../kinds/core/namespace.ts";
import type { Observed } from "../../kinds/kind.ts";

export const ownedHostsAnnotation = "wherry.io/hosts";
/**
 * The annotation that lets a host's owner share the host. It is set on an Ingress, a Gateway or a route. Its value
 * lists the other namespaces that may use the host, or is "*" for all.
 */
export const shareHostsAnnotation = "wherry.io/share-hosts-with";

/** The Event reasons for a rejected Ingress. The leader repeats the Events until the Ingress is accepted. */
export const hostTakenReason = "HostTaken";
export const tooManyRoutesReason = "TooManyRoutes";
export const tooLargeReason = "ConfigurationTooLarge";
export const rejectionReasons: readonly string[] = [hostTakenReason, tooManyRoutesReason, tooLargeReason];
/** The Event reason for an Ingress that is accepted after a rejection. */
export const rulesAcceptedReason = "RulesAccepted";
export const rejectionRepeatMs = 600_000;

/**
 * How long a host stays reserved for a namespace after the last object with that host is deleted. This leaves time to
 * re-create the object.
 */
export const hostReleaseDelayMinutes = 2;
/** Ends the rejection of a host during that time. */
export const hostReleaseNotice = `That namespace has stopped using it, so it is released within ${hostReleaseDelayMinutes} minutes`;

/**
 * The roles that a namespace can have for a host, strongest first:
 * - "owner": the namespace controls the host.
 * - "kept": the namespace has no permission from the owner, but was already using the host (for example, before an
 *   upgrade). It may continue until the owner sets `shareHostsAnnotation`.
 * - "guest": the namespace uses the host with the owner's permission.
 * - "fallback": like "kept", but covers only the namespace's wildcard rules, hostless rules and default backend.
 */
export const hostRoles = ["owner", "kept", "guest", "fallback"] as const;
export type HostRole = (typeof hostRoles)[number];
export type HostRoles = ReadonlyMap<string, HostRole>;

const hosts = z.optional(z.array(z.string()));
const HostRecord = z.object({ uid: z.string(), owner: hosts, kept: hosts, guest: hosts, fallback: hosts });

/** The maximum size of the annotation: half of what the API allows for all annotations of an object. */
const maxRecordBytes = 128 * 1024;

/** The namespace's role for each host. Undefined if there is no record, or if it was copied from another Namespace. */
export function recordedHostRoles({ metadata }: Observed<Namespace>): HostRoles | undefined {
  const text = metadata.annotations?.[ownedHostsAnnotation];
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
    const hostsWithinLimit = hostsWithRole.filter((host) => {
      bytes += host.length + 3;
      return bytes <= maxRecordBytes;
    });
    if (hostsWithinLimit.length > 0) record[role] = hostsWithinLimit;
  }
  return JSON.stringify(record);
}
