import { VirtualClock } from "../../sim/clock.ts";
import { SeededRandom } from "../../sim/random.ts";
import { StoreCluster } from "../../sim/store_cluster.ts";
import type { EmbeddedStoreOptions } from "../embedded_store.ts";
import { silentLog } from "../log.test_support.ts";
import type { Store } from "../store.ts";

/** Creates a cluster of `count` voting members. */
export function createCluster(
  count: number,
  seed = 1,
  storeOptions: Partial<EmbeddedStoreOptions> = {},
): Promise<StoreCluster> {
  const options = { clock: new VirtualClock(), random: new SeededRandom(seed), log: silentLog, store: storeOptions };
  return new StoreCluster(options).bootstrap(count);
}

export const bytes = (text: string) => new TextEncoder().encode(text);
export const text = (value: Uint8Array | undefined) =>
  value === undefined ? undefined : new TextDecoder().decode(value);
export const put = (store: Store, key: string, value: string) =>
  store.txn({ compare: [], success: [{ type: "put", key: bytes(key), value: bytes(value) }], failure: [] });
export const get = async (store: Store, key: string, serializable = false) =>
  text((await store.range({ key: bytes(key), serializable })).kvs[0]?.value);

export function idOf(
  store: { members(): readonly { readonly id: bigint; readonly name: string }[] },
  name: string,
): bigint {
  const member = store.members().find((candidate) => candidate.name === name);
  if (member === undefined) throw new Error(`There is no member ${name}`);
  return member.id;
}
