/**
 * Shared tests for the pool (a node's storage for replicated volumes). Both the real and the simulated pool must pass
 * them.
 */
import { expect, test } from "bun:test";
import type { Pool, PoolErrorCode } from "./pool.ts";

export interface PoolUnderTest {
  readonly pool: Pool;
  /** Writes a file to the volume without syncing it, as a pod would. */
  write(volume: string, name: string, text: string): Promise<void>;
  writeInDirectory(directory: string, name: string, text: string): Promise<void>;
  /** Returns the contents of the files in the volume or in one of its snapshots, by file name. */
  read(volume: string, snapshot?: string): Promise<Readonly<Record<string, string>> | undefined>;
  createNestedSubvolume(volume: string, name: string): Promise<void>;
}

const mebibyte = 2 ** 20;
const limitBytes = 8 * mebibyte;
const { signal } = new AbortController();

export async function expectErrorCode(promise: Promise<unknown>, code: PoolErrorCode): Promise<void> {
  expect(await promise.catch((error: unknown) => error)).toMatchObject({ code });
}

async function* streamOf(bytes: Uint8Array, failure?: Error) {
  yield bytes;
  if (failure !== undefined) throw failure;
}

/**
 * Registers the tests. `nodes` must return two pools that start uninitialized. All tests share these pools, and each
 * test uses its own volume. `smallNode` must return a pool on a partition of at most 256 MiB.
 */
export function poolContract(
  nodes: () => readonly [PoolUnderTest, PoolUnderTest],
  smallNode: () => Promise<PoolUnderTest>,
): void {
  const snapshotNames = async (pool: Pool, volume: string) => (await pool.snapshots(volume)).map(({ name }) => name);
  async function volumeWithSnapshot(volume: string) {
    const [a, b] = nodes();
    await a.pool.create(volume, limitBytes);
    await a.write(volume, "file", "one");
    return { a, b, first: await a.pool.snapshot(volume, "first") };
  }

  test("reading from a node that never had a pool does not create one", async () => {
    const [{ pool }] = nodes();
    expect([await pool.volumes(), await pool.snapshots("v"), await pool.hasData("v")]).toEqual([[], [], false]);
    expect(await pool.readEpoch("v")).toBeUndefined();
    await expectErrorCode(pool.snapshot("v", "s"), "NoPool");
    expect(await pool.isInitialized()).toBe(false);
  });

  test("a snapshot contains earlier unsynced writes but no later writes", async () => {
    const { a } = await volumeWithSnapshot("basic");
    await a.write("basic", "file", "two");
    await a.pool.create("basic", limitBytes);
    await a.pool.snapshot("basic", "earlier-name");
    expect([await a.read("basic", "first"), await a.read("basic")]).toEqual([{ file: "one" }, { file: "two" }]);
    expect(await snapshotNames(a.pool, "basic")).toEqual(["first", "earlier-name"]);
    await expectErrorCode(a.pool.snapshot("basic", "first"), "Exists");
    await expectErrorCode(a.pool.snapshot("absent", "first"), "NotFound");
    for (const name of ["../x", "-r", "", "a/b"]) await expectErrorCode(a.pool.snapshot("basic", name), "InvalidName");
    await a.pool.deleteSnapshot("basic", "first");
    await a.pool.deleteSnapshot("basic", "first");
    expect(await snapshotNames(a.pool, "basic")).toEqual(["earlier-name"]);
    await a.pool.remove("basic");
    expect(await a.pool.volumes()).not.toContain("basic");
  });

  test("hasChangedSince detects an unsynced write, and ignores writes to other volumes", async () => {
    const { a } = await volumeWithSnapshot("idle");
    await volumeWithSnapshot("busy");
    await a.write("busy", "file", "two");
    expect(await a.pool.hasChangedSince("idle", "first")).toBe(false);
    expect(await a.pool.hasChangedSince("busy", "first")).toBe(true);
  });

  test("enforces the size limit on a cloned volume, and allows raising it", async () => {
    const { a } = await volumeWithSnapshot("limited");
    await a.pool.clone("limited", "first", { keepAs: "kept", limitBytes });
    const large = "x".repeat(limitBytes + 2 ** 20);
    await expect(a.write("limited", "large", large)).rejects.toThrow();
    await a.pool.setLimit("limited", 4 * limitBytes);
    await a.write("limited", "large", large);
    await a.pool.snapshot("limited", "synced");
    const usage = await a.pool.usage("limited");
    expect(usage.limitBytes).toBe(4 * limitBytes);
    expect(usage.usedBytes).toBeGreaterThan(limitBytes);
  });

  test("incremental transfers work in both directions after the volume changes nodes", async () => {
    const { a, b, first } = await volumeWithSnapshot("moved");
    const copy = (from: Pool, to: Pool, name: string, parent?: string) =>
      to.receive("moved", name, from.send("moved", name, parent, signal), signal);
    expect((await copy(a.pool, b.pool, "first")).id).toBe(first.id);
    await a.write("moved", "more", "two");
    await a.pool.snapshot("moved", "second");
    await copy(a.pool, b.pool, "second", "first");
    await a.write("moved", "unsent", "three");
    expect(await b.pool.hasData("moved")).toBe(false);

    await b.pool.clone("moved", "second", { keepAs: "unused", limitBytes });
    await b.write("moved", "file", "four");
    await b.pool.snapshot("moved", "third");
    await a.pool.convertDataToSnapshot("moved", "kept");
    await a.pool.convertDataToSnapshot("moved", "kept");
    await copy(b.pool, a.pool, "third", "second");
    expect(await a.read("moved", "third")).toEqual({ file: "four", more: "two" });
    expect(await a.read("moved", "kept")).toEqual({ file: "one", more: "two", unsent: "three" });
    expect(await a.pool.hasData("moved")).toBe(false);
  });

  test("a truncated stream and a stream whose parent is missing leave nothing behind", async () => {
    const { a, b } = await volumeWithSnapshot("cut");
    const bytes = Buffer.concat(await Array.fromAsync(a.pool.send("cut", "first", undefined, signal)));
    // The last case cuts off only the stream's final command, which is 10 bytes long.
    for (const length of [0, bytes.length >> 1, bytes.length - 10])
      await expectErrorCode(b.pool.receive("cut", "first", streamOf(bytes.subarray(0, length)), signal), "BadStream");
    const failingStream = streamOf(bytes, new Error("connection reset"));
    await expect(b.pool.receive("cut", "first", failingStream, signal)).rejects.toThrow("connection reset");
    await a.pool.snapshot("cut", "second");
    await expectErrorCode(
      b.pool.receive("cut", "second", a.pool.send("cut", "second", "first", signal), signal),
      "BadStream",
    );
    expect(await snapshotNames(b.pool, "cut")).toEqual([]);
    await b.pool.receive("cut", "first", streamOf(bytes), signal);
    expect(await b.read("cut", "first")).toEqual({ file: "one" });
  });

  test("a clone fails if the existing data cannot be kept as a snapshot", async () => {
    const { a } = await volumeWithSnapshot("guarded");
    await a.write("guarded", "file", "two");
    await expectErrorCode(a.pool.clone("guarded", "first", { keepAs: "first", limitBytes }), "Exists");
    expect(await a.read("guarded")).toEqual({ file: "two" });
    await a.createNestedSubvolume("guarded", "inner");
    expect(await a.pool.nestedSubvolumes("guarded")).toEqual(["inner"]);
    await expectErrorCode(a.pool.clone("guarded", "first", { keepAs: "kept", limitBytes }), "Nested");
    await expectErrorCode(a.pool.convertDataToSnapshot("guarded", "kept"), "Nested");
    await a.pool.remove("guarded");
    expect(await a.pool.volumes()).not.toContain("guarded");
  });

  test("restored data replaces the volume's data only when it is committed", async () => {
    const { a, b } = await volumeWithSnapshot("staged");
    await b.pool.receive("staged", "first", a.pool.send("staged", "first", undefined, signal), signal);
    await a.writeInDirectory(await a.pool.stage("staged", 1000), "abandoned", "zero");
    await a.writeInDirectory(await a.pool.stage("staged", 1000), "restored", "two");
    expect(await a.read("staged")).toEqual({ file: "one" });
    await a.pool.commitStage("staged", { keepAs: "kept", limitBytes });
    expect([await a.read("staged"), await a.read("staged", "kept")]).toEqual([{ restored: "two" }, { file: "one" }]);
    expect(await a.pool.hasChangedSince("staged", "first")).toBe(true);
    await a.pool.snapshot("staged", "second");
    await b.pool.receive("staged", "second", a.pool.send("staged", "second", "first", signal), signal);
    expect(await b.read("staged", "second")).toEqual({ restored: "two" });
  });

  test("a snapshot's size shows how much deleting it would free", async () => {
    const { a } = await volumeWithSnapshot("pinned");
    await a.write("pinned", "large", "x".repeat(2 * mebibyte));
    await a.pool.snapshot("pinned", "second");
    expect((await a.pool.snapshotBytes("pinned", "second")).exclusiveBytes).toBeLessThan(mebibyte);
    await a.write("pinned", "large", "");
    // Called for its side effect: it syncs the write, which updates the sizes.
    await a.pool.hasChangedSince("pinned", "second");
    expect((await a.pool.snapshotBytes("pinned", "second")).exclusiveBytes).toBeGreaterThanOrEqual(2 * mebibyte);
  });

  test("incoming copies and restores never use the space reserved for the node's own volumes", async () => {
    const [a] = nodes();
    const smallNodeFixture = await smallNode();
    await smallNodeFixture.pool.create("own", limitBytes);
    const onePercentBytes = Math.floor((await smallNodeFixture.pool.budget()).availableBytes / 100);
    await smallNodeFixture.pool.setLimit("own", 35 * onePercentBytes);
    await a.pool.create("large", 256 * mebibyte);
    await a.write("large", "file", "x".repeat(45 * onePercentBytes));
    await a.pool.snapshot("large", "first");
    const copy = (volume: string) =>
      smallNodeFixture.pool.receive(volume, "first", a.pool.send("large", "first", undefined, signal), signal);
    const results = await Promise.allSettled(["one", "two", "three"].map(copy));
    const failures = results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []));
    expect(failures.length).toBeGreaterThanOrEqual(2);
    for (const failure of failures)
      expect(failure).toMatchObject({
        code: "NoSpace",
        message: expect.stringContaining("reserved for the node's own"),
      });
    const { availableBytes, isLowOnSpace } = await smallNodeFixture.pool.budget();
    expect(isLowOnSpace).toBe(false);
    await expectErrorCode(smallNodeFixture.pool.stage("restored", availableBytes - onePercentBytes), "NoSpace");
    await smallNodeFixture.write("own", "file", "x".repeat(32 * onePercentBytes));
    await smallNodeFixture.pool.snapshot("own", "synced");
    await a.pool.remove("large");
  });

  // The epoch marker is a file that stores the volume's epoch, a counter that increases when the volume changes nodes.
  test("writing the epoch marker does not count as a change to the volume", async () => {
    const { a } = await volumeWithSnapshot("marked");
    await a.pool.writeEpoch("marked", 7);
    expect(await a.pool.readEpoch("marked")).toBe(7);
    expect(await a.pool.hasChangedSince("marked", "first")).toBe(false);
  });
}
