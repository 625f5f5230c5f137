import {
  formatHostRecord,
  type HostRoles,
  hostRecordAnnotation,
  hostReleaseMinutes,
  recordedHostRoles,
} from "../../additions/wherry_api/networking/host_record.ts";
import type { Client } from "../../client/client.ts";
import { type HostOwners, markerNamespace } from "../../ingress/owners/host_owners.ts";
import { type Namespace, namespaceKind } from "../../kinds/core/namespace.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ErrorCollector } from "../error_collector.ts";

/**
 * A hostname belongs to one namespace, and is released some time after that namespace stops using it. This class tracks
 * those delays. A new leader restarts the timers. That is safe, because it can postpone a release but never bring one
 * forward.
 */
export class HostReleaseTimers {
  #releaseAtMsByHost = new Map<string, number>();

  /** The hosts to release now, and the time until the next one is due. */
  update(unused: ReadonlySet<string>, nowMs: number): { released: Set<string>; nextInMs: number | undefined } {
    const releaseTimeOf = (host: string) => this.#releaseAtMsByHost.get(host) ?? nowMs + hostReleaseMinutes * 60_000;
    this.#releaseAtMsByHost = new Map([...unused].map((host) => [host, releaseTimeOf(host)]));
    const released = new Set([...unused].filter((host) => releaseTimeOf(host) <= nowMs));
    const next = [...this.#releaseAtMsByHost.values()].filter((dueMs) => dueMs > nowMs).sort((a, b) => a - b)[0];
    return { released, nextInMs: next === undefined ? undefined : next - nowMs };
  }
}

/**
 * Writes each namespace's host record, an annotation that lists the hostnames it owns. Tries every namespace, and then
 * throws if any write failed. The order of the writes matters, because nodes observe them one by one:
 * 1. Namespaces that gain no hostname, so that a hostname is released before it gets a new owner.
 * 2. Namespaces that gain a hostname.
 * 3. `markerNamespace` (kube-system), if it has no record yet. After an upgrade from a Wherry version without host
 *    records, this write tells the nodes that all other records are complete.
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
    if (text === annotations?.[hostRecordAnnotation]) return [];
    const before = recordedHostRoles(namespace);
    const isMarker = name === markerNamespace && before === undefined;
    const gainsHost = [...roles].some(([host, role]) => role === "owner" && before?.get(host) !== "owner");
    return { name, text, isMarker, order: isMarker ? 2 : Number(gainsHost) };
  });
  const failures = new ErrorCollector();
  for (const { name, text, isMarker } of changes.sort((a, b) => a.order - b.order)) {
    if (isMarker && !failures.isEmpty) break;
    const patch = { metadata: { annotations: { [hostRecordAnnotation]: text ?? null } } };
    await failures.attempt(() => client.patch(namespaceKind, { name }, "application/merge-patch+json", patch));
  }
  failures.throwFirst();
}
