import { expect, test } from "bun:test";
import { Readable } from "node:stream";
import { ManualClock } from "../../api/registry/cluster.test_support.ts";
import { pieceBytes } from "../../wherry_api/deploy/database_api.ts";
import { type ImportConnection, loadDump } from "../../wherry_api/deploy/database_import.ts";
import { readPiece, Upload } from "./upload.ts";

const target = { namespace: "shop", app: "shop", service: "db" };

test("an upload ignores a repeated piece, and declines the next while the load is busy", async () => {
  const clock = new ManualClock();
  const upload = new Upload(clock);
  expect(await upload.offer(0, [Uint8Array.of(1)])).toEqual({ next: 1 });
  const declined = upload.offer(1, [Uint8Array.of(2)]);
  clock.advance(10_000);
  expect(await declined).toEqual({ next: 1 });
  const chunks = Array.fromAsync(upload.chunks());
  expect(await upload.offer(0, [Uint8Array.of(1)])).toEqual({ next: 1 });
  expect(await upload.offer(1, [Uint8Array.of(2)])).toEqual({ next: 2 });
  await upload.offer(2, []);
  expect(await chunks).toEqual([Uint8Array.of(1), Uint8Array.of(2)]);
});

test("an upload that is closed or silent is an error, and never a shorter dump", async () => {
  const clock = new ManualClock();
  const closed = new Upload(clock);
  const silent = new Upload(clock);
  const reading = Promise.allSettled([closed, silent].map((one) => Array.fromAsync(one.chunks())));
  closed.close();
  clock.advance(600_000);
  expect((await reading).map(({ status }) => status)).toEqual(["rejected", "rejected"]);
  expect(await closed.offer(0, [Uint8Array.of(1)])).toEqual({});
});

test("a client sends a declined piece again, and sends no end after its file has failed", async () => {
  const sent: string[] = [];
  const connection: ImportConnection = {
    lines: async () => ({ [Symbol.asyncIterator]: () => ({ next: () => new Promise(() => undefined) }) }),
    async send({ query }, body) {
      sent.push(`${new Map(query).get("piece")}: ${body.length}`);
      return { next: sent.length - 1 };
    },
  };
  async function* file() {
    yield new Uint8Array(pieceBytes + 5);
    throw new Error("input/output error");
  }
  await expect(loadDump(connection, target, "id", file(), () => undefined)).rejects.toThrow("input/output error");
  expect(sent).toEqual([`0: ${pieceBytes}`, `0: ${pieceBytes}`]);
});

test("a piece keeps its large chunks, joins its small ones, and must have its announced size", async () => {
  const large = new Uint8Array(100_000).fill(2);
  const read = (bytes: number) => readPiece(Readable.from([Buffer.of(0), Buffer.of(1), large, Buffer.of(3)]), bytes);
  const piece = await read(100_003);
  expect(piece).toEqual([Buffer.of(0, 1), large, Buffer.of(3)]);
  expect(piece[1]).toBe(large);
  await expect(read(100_004)).rejects.toThrow("the piece has 100003 of its 100004 bytes");
  await expect(read(100_002)).rejects.toThrow("more than its 100002 bytes");
  await expect(readPiece(null, 1)).rejects.toThrow("the piece has 0 of its 1 bytes");
});
