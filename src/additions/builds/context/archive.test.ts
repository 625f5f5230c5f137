import { expect, test } from "bun:test";
import type { LocalEntry } from "../../../env/local_files.ts";
import { readTar, type TarHeader, tarEnd, tarHeader } from "../../../lib/tar.ts";
import { maxContextBytes } from "../protocol.ts";
import { checkedArchive } from "./checked_archive.ts";
import { packContext } from "./pack.ts";

async function* streamOf(...chunks: Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks;
}

const entry = (type: TarHeader["type"], path: string, text = ""): LocalEntry => ({
  type,
  path,
  mode: 0o644,
  size: text.length,
  read: () => streamOf(Buffer.from(text)),
});
const directory = (path: string) => entry("directory", path);
const pack = (entries: readonly LocalEntry[], dockerignoreText = "") =>
  packContext([{ dockerignoreText, walk: () => [directory(""), ...entries] }]);
const check = (...headers: TarHeader[]) =>
  Array.fromAsync(checkedArchive(streamOf(...[directory("context"), ...headers].map(tarHeader), tarEnd), ["context"]));

test('a packed context passes validation, and includes an ignored directory if a "!" pattern re-includes a file in it', async () => {
  const longName = "é".repeat(120);
  const files = [directory("a"), entry("file", "a/keep", "x"), entry("file", "a/drop"), directory("b")];
  const packed = await pack([...files, entry("file", longName, "text")], "a\nb\n!a/keep");
  const paths = await Array.fromAsync(readTar(checkedArchive(packed.archive(), ["context"])), ({ path }) => path);
  expect(paths).toEqual(["context/", "context/a/", "context/a/keep", `context/${longName}`]);
  expect(Buffer.concat(await Array.fromAsync(packed.archive())).length).toBe(packed.sizeBytes);
});

test("rejects an oversized context before reading it, and names its largest directory", async () => {
  const large = { ...entry("file", "videos/a.mp4"), size: 2 * maxContextBytes };
  await expect(pack([directory("videos"), large])).rejects.toThrow(/limit of 1.0 GB.*2.0 GB in videos.*\.dockerignore/);
  expect((await pack([directory("videos"), large], "videos")).fileCount).toBe(0);
});

test("fails if a file's size changes after it was listed", async () => {
  const packed = await pack([{ ...entry("file", "log", "longer"), size: 2 }]);
  await expect(Array.fromAsync(packed.archive())).rejects.toThrow("the file log changed");
});

const link = { ...entry("symlink", "context/link"), target: "../elsewhere" };

test.each<[string, TarHeader[]]>([
  ["is outside", [entry("file", "context/../file")]],
  ["is outside", [directory("context/..")]],
  ["is outside", [entry("file", "/context/file")]],
  ["is outside", [directory("other")]],
  ["is outside", [entry("file", "context/unlisted/file")]],
  ["is below a symbolic link", [link, entry("file", "context/link/file")]],
  ["appears twice", [directory("context/link"), link]],
  ["appears twice", [link, entry("file", "context/link")]],
  ["exceeds the limit", [{ ...entry("file", "context/file"), size: maxContextBytes + 1 }]],
  ["not a valid archive", [{ ...entry("file", "context/truncated"), size: 100_000 }]],
])("the node rejects an archive with the problem %j (%#)", async (problem, headers) => {
  await expect(check(...headers)).rejects.toThrow(problem);
});
