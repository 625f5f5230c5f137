import type { Store } from "../../src/store/store.ts";
import type { Target } from "./load.ts";

/** A target that calls the store in process, without the cost of the network and gRPC. */
export function storeTarget(store: Store): Target {
  const watches: { cancel(): void }[] = [];
  return {
    put: async (_, key, value) => {
      await store.txn({ compare: [], success: [{ type: "put", key, value }], failure: [] });
    },
    get: async (_, key) => {
      const { kvs } = await store.range({ key });
      if (kvs[0]?.value.length !== 512) throw new Error("a get returned the wrong value");
    },
    range: async (_, key, end) => {
      const { kvs } = await store.range({ key, end });
      if (kvs.length !== 100) throw new Error(`a range of 100 keys returned ${kvs.length}`);
    },
    update: async (_, key, value, revision) => {
      const response = await store.txn({
        compare: [{ key, target: "mod", result: "=", operand: revision }],
        success: [{ type: "put", key, value }],
        failure: [{ type: "range", request: { key } }],
      });
      if (response.succeeded) return response.revision;
      const [result] = response.results;
      return -(result?.type === "range" ? (result.kvs[0]?.modRevision ?? 0) : 0);
    },
    watch: async (_, key, end, event) => {
      watches.push(
        store.watch(
          { key, end },
          {
            events: (_revision, events) => {
              for (const { kv } of events) event(kv.value);
            },
            ended: () => undefined,
          },
        ),
      );
    },
    close: () => {
      for (const watch of watches.splice(0)) watch.cancel();
    },
  };
}
