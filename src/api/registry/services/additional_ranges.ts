/** The address ranges that ServiceCIDR objects add to --service-cidr. */
import { checkMessage } from "../../../kinds/machinery/check.ts";
import { ServiceCIDR, serviceCidrKind } from "../../../kinds/networking/service_cidr.ts";
import { parseIpv4 } from "../../../lib/ipv4.ts";
import type { Compare, Store } from "../../../store/store.ts";
import { collectionPrefix, keyBytes, keyText, prefixEnd } from "../storage/keys.ts";
import type { ObjectStorage } from "../storage/object_storage.ts";
import type { NumberRange } from "./address_range.ts";

export interface AdditionalRange {
  readonly cidr: string;
  readonly addresses: NumberRange;
  /**
   * A transaction comparison that fails if the ServiceCIDR has changed. It prevents allocating from a range that is
   * being deleted.
   */
  readonly unchangedCondition: Compare;
}

const prefix = collectionPrefix(serviceCidrKind);

/** The IPv4 ranges that are neither terminating nor reported as not ready. */
export async function additionalRanges(store: Store, storage: ObjectStorage): Promise<AdditionalRange[]> {
  const { kvs } = await store.range({ key: keyBytes(prefix), end: prefixEnd(prefix), keysOnly: true });
  const ranges: AdditionalRange[] = [];
  for (const { key, modRevision } of kvs) {
    const entry = await storage.get(keyText(key));
    if (entry === undefined) continue;
    const { metadata, spec, status } = checkMessage(ServiceCIDR, entry.object).object;
    const isReady = !status?.conditions?.some(({ type, status }) => type === "Ready" && status === "False");
    // The ServiceCIDR "kubernetes" is --service-cidr itself, so it is not an additional range.
    if (metadata?.name === "kubernetes" || metadata?.deletionTimestamp !== undefined || !isReady) continue;
    for (const cidr of spec?.cidrs ?? []) {
      const [address = "", length] = cidr.split("/");
      const network = parseIpv4(address);
      if (network === undefined) continue;
      const addresses = { first: network + 1, last: network + 2 ** (32 - Number(length)) - 2 };
      if (addresses.first > addresses.last) continue;
      ranges.push({ cidr, addresses, unchangedCondition: { key, target: "mod", result: "=", operand: modRevision } });
    }
  }
  return ranges;
}
