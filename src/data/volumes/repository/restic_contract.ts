/**
 * Contract tests that both the real and the simulated restic must pass. The tests share one repository, and run in
 * order.
 */
import { expect, test } from "bun:test";
import type { Restic, Snapshot } from "./restic.ts";

export interface ResticUnderTest {
  readonly restic: Restic;
  /** An empty directory for the repository. */
  readonly destination: string;
  /** An empty directory for test files. */
  readonly directory: string;
  /** Writes a file, creating its parent directories. */
  write(path: string, text: string): Promise<void>;
  /** The text of each file below the directory, by relative path. */
  readFiles(directory: string): Promise<Record<string, string>>;
}

const timeoutMs = 60_000;
const errorCodeOf = (work: Promise<unknown>) =>
  work.then(() => "no error").catch((error: { code: string }) => error.code);

export function resticContract(getImplementation: () => ResticUnderTest): void {
  const openRepository = () =>
    getImplementation().restic.open(
      { to: getImplementation().destination, password: "secret" },
      new AbortController().signal,
    );
  const savedFiles = { file: "one", "kept/file": "two", "kept/videos/film": "three" };
  let snapshot: Snapshot;

  async function savesAndRestores(): Promise<void> {
    const { directory, write, readFiles } = getImplementation();
    const excludedFiles = { "videos/film": "anchored", "kept/a.tmp": "at any depth" };
    for (const [path, text] of Object.entries({ ...savedFiles, ...excludedFiles }))
      await write(`${directory}/data/${path}`, text);
    expect(await errorCodeOf(openRepository().snapshots())).toBe("NoRepository");
    await openRepository().init();
    const options = { tags: ["kind=volume", "node=a"], excludes: ["/videos", "*.tmp"] };
    const { snapshotId, totalBytes, readError } = await openRepository().backUpDirectory(`${directory}/data`, options);
    [snapshot] = (await openRepository().snapshots(["kind=volume", "node=a"])) as [Snapshot];
    expect([snapshot.id.startsWith(snapshotId), snapshot.root, totalBytes, readError]).toEqual([
      true,
      "data",
      11,
      undefined,
    ]);
    await openRepository().restore(snapshot, `${directory}/all`);
    expect(await readFiles(`${directory}/all/data`)).toEqual(savedFiles);
  }

  async function readsOnePath(): Promise<void> {
    const { directory, readFiles } = getImplementation();
    expect(await openRepository().ls(snapshot, "kept")).toEqual([
      { path: "kept", type: "dir", bytes: 0 },
      { path: "kept/file", type: "file", bytes: 3 },
      { path: "kept/videos", type: "dir", bytes: 0 },
    ]);
    await openRepository().restore(snapshot, `${directory}/part`, { path: "kept/videos" });
    expect(await readFiles(`${directory}/part/data`)).toEqual({ "kept/videos/film": "three" });
    expect(await errorCodeOf(openRepository().ls(snapshot, "videos"))).toBe("NotFound");
  }

  async function savesStreamsAndForgets(): Promise<void> {
    async function* dumpStream() {
      yield Buffer.from("rows");
    }
    const { snapshotId } = await openRepository().backUpStream("dump", dumpStream(), { tags: ["kind=dump", "node=a"] });
    const [dump] = (await openRepository().snapshots(["kind=dump", "node=a"])) as [Snapshot];
    expect(Buffer.concat(await Array.fromAsync(openRepository().dump(dump))).toString()).toBe("rows");
    await openRepository().forget([snapshotId]);
    expect(await openRepository().snapshots()).toEqual([snapshot]);
  }

  async function waitsBeforeReading(): Promise<void> {
    const { directory, write } = getImplementation();
    const backUp = (beforeReading: () => Promise<void>) =>
      openRepository().backUpDirectory(`${directory}/late`, { tags: ["late"], beforeReading });
    await write(`${directory}/late/first`, "1");
    await expect(backUp(() => Promise.reject(new Error("not frozen")))).rejects.toThrow("not frozen");
    expect(await openRepository().snapshots(["late"])).toEqual([]);
    const { totalBytes } = await backUp(async () => {
      // A restic that did not wait would finish before this other command.
      await openRepository().snapshots();
      await write(`${directory}/late/second`, "22");
    });
    expect(totalBytes).toBe(3);
  }

  test("saves a directory without its excluded files, and restores it", savesAndRestores, timeoutMs);
  test("lists and restores one path", readsOnePath, timeoutMs);
  test(
    "saves a stream as a snapshot, finds the snapshot by its tags, and removes it with forget",
    savesStreamsAndForgets,
    timeoutMs,
  );
  test("reads nothing until it may, and saves nothing if it may not", waitsBeforeReading, timeoutMs);
}
