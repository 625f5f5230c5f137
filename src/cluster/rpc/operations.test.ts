import { expect, test } from "bun:test";
import { z } from "zod";
import { sleep } from "../../env/clock.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { decodeFrames, encodeFrame, frameType } from "../../protocols/download_frames.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { createNodeRpcClient } from "./client.ts";
import { FakeNodes } from "./nodes.test_support.ts";
import type { Download, Operation } from "./operation.ts";

const countOperation: Operation<{ to: number }, string, number> = {
  name: "count",
  allowed: "admins",
  request: z.object({ to: z.number() }),
  result: z.string(),
  progress: z.number(),
};
const bytesDownload: Download<object> = { name: "bytes", allowed: "servers", request: z.object({}) };
const neverAborted = new AbortController().signal;
const hourMs = 3_600_000;

async function* streamOf(chunks: readonly Uint8Array[]) {
  yield* chunks;
}

function setUp() {
  const clock = new VirtualClock();
  const nodes = new FakeNodes(clock);
  const run = <T>(work: Promise<T>) => clock.complete(work, 10 * hourMs);
  const errorOfCall = (work: Promise<unknown>) => run(work.then(undefined, (error: unknown) => error));
  const read = async () => {
    const chunks = await Array.fromAsync(await nodes.nodeRpc.stream("n1", bytesDownload, {}, neverAborted));
    return chunks.flatMap((chunk) => [...chunk]);
  };
  return { clock, nodes, n1: nodes.node("n1"), run, errorOfCall, read };
}

test("an operation does not time out if it reports progress only once an hour", async () => {
  const { clock, nodes, n1, run } = setUp();
  n1.handle(countOperation, async ({ to }, { report }) => {
    for (let step = 1; step <= to; step++) await sleep(clock, hourMs).then(() => report(step));
    return "done";
  });
  const reportedProgress: number[] = [];
  expect(
    await run(
      nodes.adminRpc.call("n1", countOperation, { to: 2 }, { onProgress: (step) => reportedProgress.push(step) }),
    ),
  ).toBe("done");
  expect(reportedProgress).toEqual([1, 2]);
});

test("each kind of failure has its own status code", async () => {
  const { nodes, n1, errorOfCall } = setUp();
  expect(await errorOfCall(nodes.nodeRpc.call("n1", countOperation, { to: 1 }))).toMatchObject({ code: 501 });
  n1.handle(countOperation, () => Promise.reject(new StatusError(409, "Busy", "not now")));
  n1.serve(bytesDownload, () => Promise.reject(new Error("disk on fire")));
  expect(await errorOfCall(nodes.nodeRpc.call("n1", countOperation, { to: 1 }))).toMatchObject({
    code: 409,
    message: "not now",
  });
  expect(await errorOfCall(nodes.nodeRpc.call("n1", countOperation, { to: Number.NaN }))).toMatchObject({ code: 400 });
  expect(await errorOfCall(nodes.nodeRpc.call("n2", countOperation, { to: 1 }))).toMatchObject({ code: 503 });
  expect(await errorOfCall(nodes.adminRpc.stream("n1", bytesDownload, {}, neverAborted))).toMatchObject({
    code: 403,
  });
});

test("a handler is aborted when the caller aborts or the node stops", async () => {
  const { clock, nodes, n1, errorOfCall } = setUp();
  const signals: AbortSignal[] = [];
  n1.handle(countOperation, async (_, { signal }) => {
    signals.push(signal);
    await sleep(clock, hourMs, signal);
    return "too early";
  });
  const abortController = new AbortController();
  clock.schedule(1000, () => abortController.abort(new Error("gave up")));
  const abortedCall = nodes.nodeRpc.call("n1", countOperation, { to: 1 }, { signal: abortController.signal });
  expect(await errorOfCall(abortedCall)).toMatchObject({ message: "gave up" });
  clock.schedule(1000, () => nodes.stop("n1"));
  expect(await errorOfCall(nodes.nodeRpc.call("n1", countOperation, { to: 1 }))).toMatchObject({ code: 503 });
  expect(signals.map((signal) => signal.aborted)).toEqual([true, true]);
});

test("a call fails after 30 s if the node stops responding", async () => {
  const { clock, errorOfCall } = setUp();
  const nodeRpc = createNodeRpcClient(() => new Promise(() => {}), clock);
  expect(await errorOfCall(nodeRpc.call("n1", countOperation, { to: 1 }))).toMatchObject({ code: 503 });
  expect(clock.monotonicMs()).toBe(30_000);
});

test("a download throws if it is truncated at any offset", async () => {
  const { nodes, n1, run, errorOfCall, read } = setUp();
  n1.serve(bytesDownload, async () => streamOf([Uint8Array.of(1, 2), new Uint8Array(), Uint8Array.of(3)]));
  expect(await run(read())).toEqual([1, 2, 3]);
  // The full response has 28 bytes: five frame headers of five bytes each, plus three data bytes.
  for (let length = 0; length < 28; length++) {
    nodes.truncateNextResponse("bytes", length);
    expect(await errorOfCall(read())).toMatchObject({ code: 503 });
  }
});

test("a download produces chunks only as the client reads them, and passes the handler's error to the client", async () => {
  const { clock, nodes, n1, errorOfCall } = setUp();
  let produced = 0;
  n1.serve(bytesDownload, async () =>
    (async function* () {
      while (produced < 2) yield Uint8Array.of(++produced);
      await sleep(clock, hourMs);
      throw new StatusError(507, "NoSpace", "the disk is full");
    })(),
  );
  const chunksReadAhead: number[] = [];
  const readSlowly = async () => {
    for await (const [value = 0] of await nodes.nodeRpc.stream("n1", bytesDownload, {}, neverAborted)) {
      await sleep(clock, hourMs);
      chunksReadAhead.push(produced - value);
    }
  };
  expect(await errorOfCall(readSlowly())).toMatchObject({ code: 507, message: "the disk is full" });
  expect(chunksReadAhead).toEqual([0, 0]);
});

test("frames are decoded when they arrive one byte at a time", async () => {
  const stream = [...encodeFrame(frameType.data, Uint8Array.of(7, 8)), ...encodeFrame(frameType.end)];
  const parts = await Array.fromAsync(decodeFrames(streamOf(stream.map((byte) => Uint8Array.of(byte)))));
  expect(parts.flatMap((part) => [...part.bytes])).toEqual([7, 8]);
  expect(parts.filter(({ isLast }) => isLast).map(({ type }) => type)).toEqual([frameType.data, frameType.end]);
});
