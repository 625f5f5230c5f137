import { expect, test } from "bun:test";
import { transferGarbageCollector } from "./transfer_garbage.ts";

const mebibyte = 2 ** 20;

test.each([
  [3, 20, 0],
  [100, 20, 25],
  [100, 120, 5],
  [100, 500, 0],
])("a transfer of %d MiB with a heap of %d MiB causes %d collections", (transferSize, heapSize, expected) => {
  let collections = 0;
  const onTransfer = transferGarbageCollector({ sizeBytes: () => heapSize * mebibyte, collect: () => collections++ });
  for (let part = 0; part < transferSize; part++) onTransfer(mebibyte);
  expect(collections).toBe(expected);
});
