import type { Client } from "../../client/client.ts";
import { type HostOwners, markerNamespace } from "../../ingress/owners/host_owners.ts";
import { type Namespace, namespaceKind } from "../../kinds/core/namespace.ts";
import type { Observed } from "../../kinds/kind.ts";
import {
  formatHostRecord,
  type HostRoles,
  hostReleaseDelayMinutes,
  ownedHostsAnnotation,
  recordedHostRoles,
} from "../../wherry_api/networking/host_record.ts";
import { ErrorCollector } from "../error_collector.ts";

/**
 * Tracks when to release each unused hostname. A namespace keeps a hostname for some time after it stops using it. The
 * timers are only in memory, so they start over on a new leader. That is safe, because the hostname only stays reserved
 * for longer.
 */
export class HostReleaseTimers {
  #releaseAtMsByHost = new Map<string, number>();

  /** The hosts to release now, and the time until the next one is due. */
  update(unused: ReadonlySet<string>, nowMs: number): { released: Set<string>; nextInMs: number | undefined } {
    const releaseTimeOf = (host: string) =>
      this.#releaseAtMsByHost.get(host) ?? nowMs + hostReleaseDelayMinutes * 60_000;
    this.#releaseAtMsByHost = new Map([...unused].map((host) => [host, releaseTimeOf(host)]));
    const released = new Set([...unused].filter((host) => releaseTimeOf(host) <= nowMs));
    const next = [...this.#releaseAtMsByHost.values()].filter((dueMs) => dueMs > nowMs).sort((a, b) => a - b)[0];
    return { released, nextInMs: next === undefined ? undefined : next - nowMs };
  }
}

/**
 * Writes each namespace's host record, an annotation that lists the hostnames it owns. Tries every namespace, and then
 * throws if any write failed. Nodes see the writes one by one, so the namespaces are written in this order:
 * 1. Namespaces that only keep or lose hostnames, so that a hostname is released before it gets a new owner.
 * 2. Namespaces that gain a hostname.
 * 3. `markerNamespace` (kube-system), if it has no record yet, as after an upgrade from a Wherry version without host
 *    records. Its first record tells the nodes that all other records have been written.
 */
export async function writeHostRecords(
  client: Client,
  owners: HostOwners,
  namespaces: readonly Observed<Namespace>[],
  released: ReadonlySet<string>,
): Promise<void> {
  const records = owners.records(released);
  const changes = namespaces.flatMap((namespace) => {
    const { name, uid, annotations } = namespace.metadata;
    const roles: HostRoles = records.get(name) ?? new Map();
    const text = roles.size > 0 || name === markerNamespace ? formatHostRecord(uid, roles) : undefined;
    if (text === annotations?.[ownedHostsAnnotation]) return [];
    const before = recordedHostRoles(namespace);
    const isMarker = name === markerNamespace && before === undefined;
    const gainsHost = [...roles].some(([host, role]) => role === "owner" && before?.get(host) !== "owner");
    return { name, text, isMarker, order: isMarker ? 2 : Number(gainsHost) };
  });
  const failures = new ErrorCollector();
  for (const { name, text, isMarker } of changes.sort((a, b) => a.order - b.order)) {
    if (isMarker && !failures.isEmpty) break;
    const patch = { metadata: { annotations: { [ownedHostsAnnotation]: text ?? null } } };
    await failures.attempt(() => client.patch(namespaceKind, { name }, "application/merge-patch+json", patch));
  }
  failures.throwFirst();
}
