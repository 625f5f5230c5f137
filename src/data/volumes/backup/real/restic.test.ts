/** Runs the real restic. To test another restic version, set WHERRY_TEST_RESTIC to the path of its binary. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import {
  chmod,
  cp,
  link,
  mkdir,
  mkdtemp,
  open as openFile,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  symlink,
  writeFile,
} from "node:fs/promises";
import { tmpdir } from "node:os";
import { repositoryLocation } from "../../repository/repository.ts";
import { notNeeded, type Snapshot } from "../../repository/restic.ts";
import { quickKeyPrefix } from "./quick_key.ts";
import { realRestic } from "./restic.ts";

const resticBinary = process.env.WHERRY_TEST_RESTIC ?? "restic";
const { signal } = new AbortController();
const restic = realRestic({ executable: resticBinary });
const errorCodeOf = (work: Promise<unknown>) =>
  work.then(() => "no error").catch((error: { code: string }) => error.code);

test("if restic is not installed, the error shows the command to install it", async () => {
  await expect(realRestic({ executable: "/nonexistent/restic" }).version()).rejects.toThrow("apt install restic");
});

describe.skipIf(Bun.which(resticBinary) === null)("a repository (needs restic)", () => {
  let destination = "";
  let volume = "";
  let snapshot: Snapshot;
  const password = randomBytes(32).toString("hex");
  const openRepository = (changes = {}) => restic.open({ to: destination, password, ...changes }, signal);

  beforeAll(async () => {
    destination = await mkdtemp(`${tmpdir()}/wherry-restic-test-`);
    volume = `${destination}/cache/-data [1]`;
    for (const name of ["a*", "ab", "cache", "ab/cache"]) {
      await mkdir(`${volume}/${name}`, { recursive: true });
      await writeFile(`${volume}/${name}/file`, name);
    }
    await symlink("/etc", `${volume}/link`);
    await chmod(volume, 0o750);
    await openRepository().init();
    await openRepository().addQuickKey?.();
    await openRepository().backUpDirectory(volume, { tags: ["kind=volume"], excludes: ["cache"] });
    [snapshot] = (await openRepository().snapshots(["kind=volume"])) as [Snapshot];
  }, 60_000);
  afterAll(() => rm(destination, { recursive: true, force: true }));

  test("restores a volume with its permissions and symlinks, omitting excluded names", async () => {
    await openRepository().restore(snapshot, `${destination}/whole`);
    const root = `${destination}/whole/${snapshot.root}`;
    expect((await stat(root)).mode & 0o777).toBe(0o750);
    expect((await readdir(root)).sort()).toEqual(["a*", "ab", "link"]);
    expect(await readdir(`${root}/ab`)).toEqual(["file"]);
  }, 60_000);

  test("a waiting restic reads what the path names when it may read, and leaves no trace if it is not needed", async () => {
    const repository = openRepository();
    const app = `${destination}/app`;
    const create = async (content: string) => {
      await mkdir(`${app}/data`, { recursive: true });
      await writeFile(`${app}/data/file`, content);
    };
    await create("old");
    const replaceParent = () => rename(app, `${app}.old`).then(() => create("replaced"));
    const saved = await repository.backUpDirectory(`${app}/data`, { tags: ["moved"], beforeReading: replaceParent });
    expect(saved.totalBytes).toBe("replaced".length);
    const unneeded = { tags: ["moved"], beforeReading: () => Promise.reject(notNeeded) };
    expect(await errorCodeOf(repository.backUpDirectory(`${app}/data`, unneeded))).toBe("Aborted");
    expect(await readdir(`${repositoryLocation({ to: destination, password })}/locks`)).toEqual([]);
    expect(await repository.snapshots(["moved"])).toHaveLength(1);
    const parent = { time: new Date(Date.now() + 2000).toISOString(), totalBytes: saved.totalBytes };
    expect(await repository.looksUnchanged?.(`${app}/data`, parent)).toBe(true);
  }, 60_000);

  test("restic opens the repository with the quick key, which is added once, and not for a chosen password", async () => {
    const location = repositoryLocation({ to: destination, password });
    await openRepository().addQuickKey?.();
    const env = { RESTIC_REPOSITORY: location, RESTIC_PASSWORD: password, RESTIC_KEY_HINT: quickKeyPrefix };
    const listing = Bun.spawn([Bun.which(resticBinary) ?? "", "--no-cache", "key", "list", "--json"], { env });
    const keys: { current: boolean; userName: string }[] = await new Response(listing.stdout).json();
    // restic's own key has the prefix in one of 65,536 repositories, and then stays the only one.
    if (keys.length > 1) expect(keys.filter(({ current }) => current)).toMatchObject([{ userName: "wherry" }]);
    expect((await readdir(`${location}/keys`)).filter((name) => name.startsWith(quickKeyPrefix))).toHaveLength(1);
    const chosen = { to: destination, password: "a chosen password" };
    await openRepository(chosen).init();
    await openRepository(chosen).addQuickKey?.();
    expect(await readdir(`${repositoryLocation(chosen)}/keys`)).toHaveLength(1);
  }, 60_000);

  test("a directory looks unchanged only if nothing is newer or larger than its parent, and backups work", async () => {
    const repository = openRepository();
    const { totalBytes } = await repository.backUpDirectory(volume, { tags: [] });
    const [earlier, later] = [-3_600_000, 3_600_000].map((ms) => new Date(Date.now() + ms).toISOString());
    const looksUnchanged = (time = "", bytes = totalBytes, directory = volume) =>
      repository.looksUnchanged?.(directory, { time, totalBytes: bytes });
    expect(await looksUnchanged(later)).toBe(true);
    expect(await looksUnchanged(earlier)).toBe(false);
    expect(await looksUnchanged(later, totalBytes - 1)).toBe(false);
    expect(await looksUnchanged(later, totalBytes, `${volume}/absent`)).toBe(false);
    await errorCodeOf(repository.backUpDirectory(volume, { tags: [], signal: AbortSignal.abort() }));
    expect(await looksUnchanged(later)).toBe(false);
  }, 60_000);

  test("restores a single path without expanding wildcards, and fails if the path does not exist", async () => {
    await openRepository().restore(snapshot, `${destination}/part`, { path: "a*" });
    expect(await readdir(`${destination}/part/${snapshot.root}`)).toEqual(["a*"]);
    expect(await errorCodeOf(openRepository().restore(snapshot, `${destination}/part`, { path: "absent" }))).toBe(
      "NotFound",
    );
  }, 60_000);

  test("restores sparse files with their holes, and does not count the holes in a snapshot's size", async () => {
    const source = `${destination}/sparse`;
    await mkdir(`${source}/in [1]`, { recursive: true, mode: 0o751 });
    const sizes = { "in [1]/large": 40e6, small: 5e6 };
    for (const [name, size] of Object.entries(sizes)) {
      const file = await openFile(`${source}/${name}`, "w");
      await file.write("middle", size / 2);
      await file.truncate(size);
      await file.chmod(0o2640);
      await file.close();
    }
    await link(`${source}/in [1]/large`, `${source}/twin`);
    const repository = openRepository();
    await repository.backUpDirectory(source, { tags: ["kind=sparse"] });
    const [sparse] = (await repository.snapshots(["kind=sparse"])) as [Snapshot];
    expect(await repository.sizeBytes(sparse)).toBeLessThan(7e6);
    await repository.restore(sparse, `${destination}/all`);
    await repository.restore(sparse, `${destination}/one`, { path: "in [1]/large" });
    const metadataOf = async (path: string) => {
      const { mode, mtimeNs } = await stat(path, { bigint: true });
      return { mode, mtimeNs };
    };
    for (const [target, name] of [
      ["all", "small"],
      ["all", "twin"],
      ["one", "in [1]/large"],
    ]) {
      const original = `${source}/${name}`;
      const restored = `${destination}/${target}/sparse/${name}`;
      expect((await readFile(restored)).equals(await readFile(original))).toBe(true);
      expect((await stat(restored)).blocks).toBeLessThanOrEqual((await stat(original)).blocks + 16);
      expect(await metadataOf(restored)).toEqual(await metadataOf(original));
      expect(await metadataOf(`${destination}/${target}/sparse/in [1]`)).toEqual(await metadataOf(`${source}/in [1]`));
    }
    expect((await stat(`${destination}/all/sparse/twin`)).nlink).toBe(2);
    expect(await readdir(`${destination}/one/sparse`)).toEqual(["in [1]"]);
  }, 120_000);

  test("saves a stream only if it is complete", async () => {
    const content = randomBytes(300_000);
    async function* stream(isInterrupted: boolean) {
      yield content;
      if (isInterrupted) throw new Error("the stream was cut");
    }
    const tags = ["kind=dump"];
    await expect(openRepository().backUpStream("dump", stream(true), { tags })).rejects.toThrow("the stream was cut");
    await openRepository().backUpStream("dump", stream(false), { tags });
    const dumps = await openRepository().snapshots(tags);
    expect(dumps).toHaveLength(1);
    expect(Buffer.concat(await Array.fromAsync(openRepository().dump(dumps[0] as Snapshot))).equals(content)).toBe(
      true,
    );
  }, 60_000);

  test("distinguishes a missing directory, a missing repository and a wrong password", async () => {
    expect(await errorCodeOf(openRepository().backUpDirectory(`${destination}/absent`, { tags: [] }))).toBe("NotFound");
    expect(await errorCodeOf(openRepository({ password: "another" }).unlock())).toBe("NoRepository");
    const otherLocation = repositoryLocation({ to: destination, password: "another" });
    await cp(repositoryLocation({ to: destination, password }), otherLocation, { recursive: true });
    expect(await errorCodeOf(openRepository({ password: "another" }).snapshots())).toBe("WrongPassword");
  }, 60_000);

  test("stops restic at its memory limit", async () => {
    const endlessStream = (async function* () {
      for (;;) yield randomBytes(65_536);
    })();
    const limitedRepository = openRepository({ memoryLimitBytes: 1024 ** 2 });
    expect(await errorCodeOf(limitedRepository.backUpStream("dump", endlessStream, { tags: [] }))).toBe("OutOfMemory");
  }, 60_000);

  test("removes the stale lock of a killed restic, and detects a corrupted pack file", async () => {
    const location = repositoryLocation({ to: destination, password });
    const env = { RESTIC_REPOSITORY: location, RESTIC_PASSWORD: password };
    // A restic that is killed while it writes a lock leaves a temporary file, which is not a lock.
    const locks = async () => (await readdir(`${location}/locks`)).filter((name) => /^[0-9a-f]{64}$/.test(name));
    const locksBefore = await locks();
    const resticProcess = Bun.spawn([Bun.which(resticBinary) ?? "", "--no-cache", "backup", "--stdin"], {
      env,
      stdin: "pipe",
    });
    while ((await locks()).every((name) => locksBefore.includes(name)) && resticProcess.exitCode === null)
      await Bun.sleep(20);
    resticProcess.kill("SIGKILL");
    await resticProcess.exited;
    await openRepository().forget([snapshot.id]);
    expect(await locks()).toEqual([]);
    for (const name of await readdir(`${location}/data`, { recursive: true })) {
      if (!/[0-9a-f]{64}$/.test(name)) continue;
      const pack = await readFile(`${location}/data/${name}`);
      if (pack.length < 100_000) continue;
      pack.writeUInt8(pack.readUInt8(1000) ^ 1, 1000);
      await rm(`${location}/data/${name}`);
      await writeFile(`${location}/data/${name}`, pack);
    }
    expect(await errorCodeOf(openRepository().check({ part: 1, parts: 1 }))).toBe("Damaged");
  }, 60_000);
});
