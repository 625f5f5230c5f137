import { expect, test } from "bun:test";
import { tarEnd } from "../../../lib/tar.ts";
import { placeFilesOperation } from "./operations.ts";
import type { DecidedStep } from "./plan.ts";
import { batchesOf, type TransferContext, transfer } from "./transfer.ts";

test("after an interruption, the cleanup follows the last write to the stage", async () => {
  const client = new AbortController();
  const calls = [] as string[];
  const nodeRpc = {
    stream: async () => new Blob([tarEnd as Uint8Array<ArrayBuffer>]).stream(),
    // As on a node, an abort ends the call, but not its work.
    async call(_node: string, operation: unknown, _request: unknown, { signal }: { signal?: AbortSignal }) {
      if (operation === placeFilesOperation) return calls.push("clean");
      client.abort();
      const work = new Promise(setImmediate).then(() => calls.push("stage"));
      signal?.throwIfAborted();
      return work;
    },
  };
  const step = { path: "/data/a", destination: {}, copies: [], copy: { set: {}, files: [{ path: "/data/a" }] } };
  const context = { nodeRpc, signal: client.signal } as unknown as TransferContext;
  const run = transfer(context, [step as unknown as DecidedStep], async () => client.signal.throwIfAborted());
  await expect(run).rejects.toThrow();
  expect(calls).toEqual(["clean", "stage", "clean"]);
});

test("a batch has one key, and ends at the size of a request or at its length", () => {
  const batches = (sizes: number[]) => [...batchesOf(sizes, (size) => size % 2, Number, 3)];
  expect(batches([2, 1, 4, 6, 8])).toEqual([[2, 4, 6], [8], [1]]);
  expect(batches([4e6, 2e6, 2e6, 2])).toEqual([[4e6], [2e6], [2e6, 2]]);
});
