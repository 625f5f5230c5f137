/**
 * Computes and applies the difference between two proxy states. If one endpoint is added among thousands of Services,
 * only that change has to be sent and stored. The sender and the receiving proxy each hold the full state, and a change
 * is applied only to the exact state that it was computed from. Does no I/O.
 */
import type { ClusterRecords, DnsService } from "../../../dns/cluster_records.ts";
import type { Listener, ProxyState } from "../../state.ts";

export interface StateChange {
  /** The generations before and after the change. */
  readonly from: number;
  readonly to: number;
  readonly listeners: ListChange<Listener>;
  /** The IPs of the endpoints on this node. Like the other optional fields, this is omitted if it has not changed. */
  readonly ownEndpoints?: NonNullable<ProxyState["ownEndpoints"]>;
  /** The ports that host processes listen on, which must not be forwarded. */
  readonly keptPorts?: NonNullable<ProxyState["keptPorts"]>;
  readonly healthChecks?: NonNullable<ProxyState["healthChecks"]>;
  /** The changes to the Services' DNS records. */
  readonly named?: ListChange<DnsService>;
}

export interface ListChange<T> {
  /** The added or updated items. */
  readonly put: readonly T[];
  /** The keys of the removed items. */
  readonly drop: readonly string[];
}

const listenerKey = ({ key }: Listener) => key;
/**
 * Returns the sort key of a Service's DNS records. Listener keys also start with "NAMESPACE/NAME:", so both kinds of
 * key put Services in the same order.
 */
const dnsServiceKey = ({ namespace, name }: DnsService) => `${namespace}/${name}:`;

const isSame = (a: unknown, b: unknown) => a === b || JSON.stringify(a) === JSON.stringify(b);

/**
 * Returns the change from one state to the next. Returns undefined if the full state must be sent instead, because the
 * change is too large or affects a field that StateChange does not cover.
 */
export function changeBetween(from: ProxyState, to: ProxyState): StateChange | undefined {
  const undiffedFieldsOf = (state: ProxyState) => {
    // `names` holds the DNS records.
    const { serviceCidr, otherClusterIps, clusterCidr, nodePortRange, http, names, ipv6Ports, publicRelay } = state;
    return [
      serviceCidr,
      otherClusterIps,
      clusterCidr,
      nodePortRange,
      http,
      ipv6Ports,
      publicRelay,
      names && withoutServices(names),
    ];
  };
  const dnsServiceLists = [from.names?.services ?? [], to.names?.services ?? []] as const;
  const areSorted =
    [from, to].every(({ listeners }) => isSorted(listeners, listenerKey)) &&
    dnsServiceLists.every((services) => isSorted(services, dnsServiceKey));
  if (!areSorted || !isSame(undiffedFieldsOf(from), undiffedFieldsOf(to))) return undefined;
  const change = {
    from: from.generation,
    to: to.generation,
    listeners: diffLists(from.listeners, to.listeners, listenerKey),
    ...(isSame(from.ownEndpoints, to.ownEndpoints) ? {} : { ownEndpoints: to.ownEndpoints ?? [] }),
    ...(isSame(from.keptPorts, to.keptPorts) ? {} : { keptPorts: to.keptPorts ?? [] }),
    ...(isSame(from.healthChecks, to.healthChecks) ? {} : { healthChecks: to.healthChecks ?? [] }),
    ...(dnsServiceLists[0] === dnsServiceLists[1] ? {} : { named: diffLists(...dnsServiceLists, dnsServiceKey) }),
  };
  // A change is too large if it replaces more than about half of the listeners.
  return change.listeners.put.length * 2 > to.listeners.length + 100 ? undefined : change;
}

const withoutServices = (names: ClusterRecords) => ({ ...names, services: [] });

export function applyStateChange(from: ProxyState, change: StateChange): ProxyState {
  const { listeners, named, from: baseGeneration, to: generation, ...otherFields } = change;
  if (baseGeneration !== from.generation)
    throw new Error(
      `Cannot change state ${from.generation}: the change is based on state ${baseGeneration}; send the full state`,
    );
  const names =
    from.names === undefined || named === undefined
      ? from.names
      : { ...from.names, services: applyListChange(from.names.services, named, dnsServiceKey) };
  return {
    ...from,
    ...otherFields,
    generation,
    listeners: applyListChange(from.listeners, listeners, listenerKey),
    ...(names === undefined ? {} : { names }),
  };
}

/**
 * Caches which lists are sorted, because each list is checked twice: first as the new list, and later as the old list.
 */
const knownSorted = new WeakSet<readonly unknown[]>();

function isSorted<T>(list: readonly T[], keyOf: (item: T) => string): boolean {
  if (knownSorted.has(list)) return true;
  let previousKey = "";
  for (const item of list) {
    const key = keyOf(item);
    if (key <= previousKey) return false;
    previousKey = key;
  }
  knownSorted.add(list);
  return true;
}

/**
 * Returns the difference between two lists, which must be sorted by key. An item counts as unchanged only if it is the
 * same object.
 */
function diffLists<T>(old: readonly T[], current: readonly T[], keyOf: (item: T) => string): ListChange<T> {
  const put: T[] = [];
  const drop: string[] = [];
  let oldIndex = 0;
  for (const item of current) {
    if (old[oldIndex] === item) {
      oldIndex++;
      continue;
    }
    const key = keyOf(item);
    for (let oldItem = old[oldIndex]; oldItem !== undefined && keyOf(oldItem) < key; oldItem = old[++oldIndex])
      drop.push(keyOf(oldItem));
    const before = old[oldIndex];
    if (before !== undefined && keyOf(before) === key) oldIndex++;
    if (before !== item) put.push(item);
  }
  for (const item of old.slice(oldIndex)) drop.push(keyOf(item));
  return { put, drop };
}

function applyListChange<T>(old: readonly T[], { put, drop }: ListChange<T>, keyOf: (item: T) => string): readonly T[] {
  if (put.length === 0 && drop.length === 0) return old;
  const dropped = new Set(drop);
  const list: T[] = [];
  let putIndex = 0;
  for (const item of old) {
    const key = keyOf(item);
    for (let added = put[putIndex]; added !== undefined && keyOf(added) < key; added = put[++putIndex])
      list.push(added);
    const replacement = put[putIndex];
    if (replacement !== undefined && keyOf(replacement) === key) {
      list.push(replacement);
      putIndex++;
    } else if (!dropped.has(key)) list.push(item);
  }
  list.push(...put.slice(putIndex));
  return list;
}
