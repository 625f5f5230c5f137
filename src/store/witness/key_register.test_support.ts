import { z } from "zod";
import { emptyWitnessRecord, type WitnessRecord, type WitnessRegister } from "../../raft/raft.ts";
import { formatHexId, HexId, parseHexId } from "../membership/members_file.ts";
import { type Store, StoreError } from "../store.ts";

const nonNegativeInt = z.int().min(0);
const WitnessRecordJson = z.object({
  term: nonNegativeInt,
  vote: HexId,
  lastTerm: nonNegativeInt,
  lastIndex: nonNegativeInt,
});

/**
 * Stores the state of a witness (a Raft voter without data) under one key of another store, such as etcd. Reads are
 * linearizable. The key's mod revision serves as the version for compare-and-swap, and is 0 while the key is missing.
 */
export class KeyWitnessRegister implements WitnessRegister<number> {
  readonly #store: Pick<Store, "range" | "txn">;
  readonly #key: Uint8Array;

  constructor(store: Pick<Store, "range" | "txn">, key: string) {
    this.#store = store;
    this.#key = new TextEncoder().encode(key);
  }

  async read(): Promise<{ readonly record: WitnessRecord; readonly version: number }> {
    const { kvs } = await this.#store.range({ key: this.#key });
    const [kv] = kvs;
    if (kv === undefined) return { record: emptyWitnessRecord, version: 0 };
    const text = new TextDecoder().decode(kv.value);
    try {
      const { vote, ...rest } = WitnessRecordJson.parse(JSON.parse(text));
      return { record: { ...rest, vote: parseHexId(vote) }, version: kv.modRevision };
    } catch (cause) {
      const name = new TextDecoder().decode(this.#key);
      throw new StoreError("Corrupt", `The key ${name} does not hold a witness record: ${text.slice(0, 100)}`, {
        cause,
      });
    }
  }

  async swap(expected: number, { vote, ...rest }: WitnessRecord): Promise<boolean> {
    const value = new TextEncoder().encode(JSON.stringify({ ...rest, vote: formatHexId(vote) }));
    const { succeeded } = await this.#store.txn({
      compare: [{ key: this.#key, target: "mod", result: "=", operand: expected }],
      success: [{ type: "put", key: this.#key, value }],
      failure: [],
    });
    return succeeded;
  }
}
