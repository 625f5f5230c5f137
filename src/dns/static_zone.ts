import type { ClusterRecords, ForwardedZone } from "./cluster_records.ts";
import { isInZone } from "./domain_name.ts";
import type { ServerAddress } from "./forwarder.ts";
import { type Reply, type ResourceRecord, responseCode, typeCode } from "./message.ts";
import { reverseName } from "./reverse_name.ts";

/** The TTL of host entries, in seconds. It is short so that a user's edit takes effect soon. */
const ttl = 30;

/** Configured host entries and forwarded zones. */
export class StaticZone {
  readonly #records = new Map<string, ResourceRecord[]>();
  readonly #forwards: readonly ForwardedZone[];

  constructor({ hosts = [], forwards = [] }: Pick<ClusterRecords, "hosts" | "forwards">) {
    // Longest zone first, so that the most specific one matches.
    this.#forwards = forwards.toSorted((a, b) => b.zone.length - a.zone.length);
    const add = (record: ResourceRecord) => {
      const others = this.#records.get(record.name);
      if (others === undefined) this.#records.set(record.name, [record]);
      else others.push(record);
    };
    for (const { address, names } of hosts) {
      for (const name of names) add({ name, ttl, type: address.includes(":") ? "AAAA" : "A", address });
      const [target] = names;
      if (target !== undefined) add({ name: reverseName(address), ttl, type: "PTR", target });
    }
  }

  /** Returns undefined if no host entry has this name. */
  answer(name: string, type: number): Reply | undefined {
    const records = this.#records.get(name);
    // If the name has no record of this type, return an empty NOERROR instead of forwarding the query. An upstream
    // answer could contradict the host entry.
    return records && { code: responseCode.NOERROR, answers: records.filter((one) => typeCode(one) === type) };
  }

  /** Returns the most specific forwarded zone that contains the name. */
  forwardedZoneOf(name: string): string | undefined {
    return this.#forwards.find((forward) => isInZone(name, forward.zone))?.zone;
  }

  /**
   * Returns the upstream servers of the name's zone, possibly an empty list. Returns undefined if no configured zone
   * contains the name.
   */
  serversOf(name: string): readonly ServerAddress[] | undefined {
    const zone = this.forwardedZoneOf(name);
    return zone === undefined
      ? undefined
      : this.#forwards.filter((forward) => forward.zone === zone).flatMap(({ servers }) => servers);
  }
}
