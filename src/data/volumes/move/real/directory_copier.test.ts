import { afterEach, expect, setSystemTime, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import type { ByteStream } from "../directory_copier.ts";
import { realDirectoryCopier as copier } from "./directory_copier.ts";

const { signal } = new AbortController();
const roots: string[] = [];
afterEach(() => {
  setSystemTime();
  for (const root of roots.splice(0)) rmSync(root, { recursive: true, force: true });
});

/** Creates temporary source and target directories, and runs `script` in the source directory. */
function setUp(script: string) {
  const root = mkdtempSync(`${tmpdir()}/wherry-copies-`);
  roots.push(root);
  const source = `${root}/source`;
  const target = `${root}/target`;
  for (const directory of [source, target, `${root}/outside`]) mkdirSync(directory);
  const shell = (text: string, cwd = source) =>
    execFileSync("bash", ["--norc", "-ec", text], { cwd, encoding: "utf8" });
  shell(script);
  return { root, source, target, shell };
}

/**
 * Copies `source` in two passes (everything, then only the changes) and calls `change` in between. Returns the size of
 * the second pass's archive.
 */
async function copyInTwoPasses(source: string, target: string, change: () => void): Promise<number> {
  // Advance the clock while the copier records its baseline, against which the second pass detects changes. Otherwise
  // the files would count as recently changed, and the second pass would copy all of them again.
  setSystemTime(Date.now() + 10_000);
  const baseline = await copier.recordBaseline(source, signal);
  setSystemTime();
  await copier.extract(target, copier.archive(source, { isLive: true }, signal), signal);
  change();
  await baseline.patchLargeFiles(target, signal);
  await copier.prune(target, baseline.listUnchanged(signal), signal);
  let size = 0;
  const countedChanges = async function* (): ByteStream {
    for await (const chunk of baseline.archiveChanges(signal)) {
      size += chunk.length;
      yield chunk;
    }
  };
  await copier.extract(target, countedChanges(), signal);
  expect(await copier.summarize(target, signal)).toEqual(await copier.summarize(source, signal));
  return size;
}

test("the second pass sends only the changes, and the copy equals its source", async () => {
  const { root, source, target, shell } = setUp(String.raw`
    head -c 3000000 /dev/urandom > large; truncate -s 1G sparse; echo end >> sparse; mkfifo pipe
    mkdir a b gone linked; echo a > a/f; echo b > b/f; touch -d 2020-01-01 a/f b/f; echo x > gone/f
    echo one > first; ln first linked/second; echo old > same-size; touch -d 2020-01-01 same-size
    ln -s ../outside link; echo file > retyped; touch ./--checkpoint=1 $'new\nline' $'\xff\xfe' 'back\tslash'
    sleep 0.02`);
  const size = await copyInTwoPasses(source, target, () =>
    shell(String.raw`
      mv a c; mv b a; mv c b; rm -r gone; mv linked renamed; echo new > same-size; touch -d 2020-01-01 same-size
      rm link retyped; mkdir link retyped; echo inside > link/f; chmod 2750 .
      for name in ./--checkpoint=1 $'new\nline' $'\xff\xfe' 'back\tslash'; do echo changed > "$name"; done`),
  );
  expect(size).toBeLessThan(200_000);
  expect(shell(`diff -r --no-dereference -x pipe -x sparse . ${target}`)).toBe("");
  expect(statSync(`${target}/first`).ino).toBe(statSync(`${target}/renamed/second`).ino);
  expect(statSync(`${target}/sparse`).blocks).toBeLessThan(1000);
  expect(statSync(target).mode & 0o7777).toBe(0o2750);
  expect(existsSync(`${root}/outside/f`)).toBe(false);
});

test("a large file that has changed is patched in place, and no link in the copy is followed", async () => {
  const { root, source, target, shell } = setUp(`
    for name in changed grown shrunk ../outside/f; do head -c 9000000 /dev/urandom > $name; done
    ln -s ../outside link; sleep 0.02`);
  const outside = readFileSync(`${root}/outside/f`);
  const size = await copyInTwoPasses(source, target, () =>
    shell(`
      for at in 0 4194303 8999999; do printf xy | dd of=changed bs=1 seek=$at conv=notrunc status=none; done
      truncate -s 20M grown; echo end >> grown; truncate -s 8500000 shrunk; chmod 600 changed
      rm link; mkdir link; head -c 9000000 /dev/urandom > link/f`),
  );
  expect(size).toBeWithin(9_000_000, 9_200_000);
  expect(shell(`diff -r . ${target}`)).toBe("");
  expect(readFileSync(`${root}/outside/f`).equals(outside)).toBe(true);
});

test.skipIf(process.getuid?.() !== 0)("owners, setuid bits and extended attributes are kept (needs root)", async () => {
  const { source, target, shell } = setUp("mkdir d; echo x > d/f; chown -R 999:998 .; chmod 4755 d/f; sleep 0.02");
  const python = (code: string, cwd: string) => shell(`python3 -c 'import os; ${code}'`, cwd);
  await copyInTwoPasses(source, target, () => python('os.setxattr("d/f", "user.note", b"kept")', source));
  expect(statSync(`${target}/d/f`)).toMatchObject({ uid: 999, gid: 998, mode: 0o104755 });
  expect(statSync(target)).toMatchObject({ uid: 999, gid: 998 });
  expect(python('print(os.getxattr("d/f", "user.note"))', target)).toBe("b'kept'\n");
});

test("extraction fails if the input stream fails, even after the archive's last byte", async () => {
  const { source, target } = setUp("head -c 1000000 /dev/urandom > f");
  const archive = Buffer.concat(await Array.fromAsync(copier.archive(source, { isLive: false }, signal)));
  for (const length of [archive.length / 2, archive.length]) {
    const failingStream = async function* (): ByteStream {
      yield archive.subarray(0, length);
      throw new Error("cut");
    };
    await expect(copier.extract(target, failingStream(), signal)).rejects.toThrow(/^cut$/);
  }
  expect(readFileSync(`${source}/f`).length).toBe(1_000_000);
});

test("a missing source is an error, not an empty archive", async () => {
  const { root } = setUp("true");
  await expect(Array.fromAsync(copier.archive(`${root}/missing`, { isLive: true }, signal))).rejects.toThrow("missing");
});
