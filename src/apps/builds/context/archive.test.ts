import { expect, test } from "bun:test";
import type { LocalEntry } from "../../../env/local_files.ts";
import { readTar, type TarHeader, tarEnd, tarHeader } from "../../../lib/tar.ts";
import { BuildSpec, maxContextBytes } from "../protocol.ts";
import { checkedArchive } from "./checked_archive.ts";
import { InputsDigest } from "./inputs_digest.ts";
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

const megabytes = 2 ** 20;
const packChanged = (listedBytes: number, bytes: number) => {
  const chunks = Array.from({ length: bytes / megabytes }, () => new Uint8Array(megabytes));
  return pack([
    { ...entry("file", "log"), size: listedBytes, read: () => streamOf(...chunks) },
    entry("file", "z", "z"),
  ]);
};

test.each([
  [1, 2, 2],
  [2, 1, 1],
  [9, 0, 0],
  [6.5, 9, 6.5],
  [1, 9, 5],
])("a file that had %d MiB when it was listed, and now has %d, is sent with %d", async (listed, now, sent) => {
  const archive = checkedArchive((await packChanged(listed * megabytes, now * megabytes)).archive(), ["context"]);
  expect(await Array.fromAsync(readTar(archive), ({ size }) => size)).toEqual([0, sent * megabytes, 1]);
});

test("fails if a large file shrinks during the upload", async () => {
  const packed = await packChanged(9 * megabytes, 6 * megabytes);
  await expect(Array.fromAsync(packed.archive())).rejects.toThrow("the file log shrank");
});

test("leaves out the work directory of a restore, whatever .dockerignore says", async () => {
  const paths = [".wherry-restore", "a/.wherry-restore"];
  const files = paths.flatMap((path) => [directory(path), entry("file", `${path}/database`)]);
  expect((await pack([directory("a"), ...files, entry("file", "a/code")], "!**")).fileCount).toBe(1);
});

test("a node and a client compute the same digest, which depends on everything but order and times", async () => {
  const spec = BuildSpec.parse({ name: "web", dockerfile: "FROM scratch" });
  const a = entry("file", "a", "text\n");
  const b = { ...entry("symlink", "b"), target: "a" };
  const inputs = new InputsDigest();
  await Array.fromAsync(checkedArchive((await pack([a, b])).archive(), ["context"], inputs));
  const isSame = async (entries: LocalEntry[], changes = {}) =>
    (await (await pack(entries)).inputsDigest({ ...spec, ...changes })) === inputs.of(spec);
  const inGit = { ...a, blobId: "8e27be7d6154a1f68ea9160ef0e18691d20560dc", read: () => streamOf(), modifiedAt: 5 };
  expect(await isSame([b, inGit], { noCache: true, pull: true, key: "other" })).toBe(true);
  for (const changed of [entry("file", "a", "edit\n"), { ...a, mode: 0o755 }, { ...a, path: "c" }])
    expect(await isSame([changed, b])).toBe(false);
  expect(await isSame([a, { ...b, target: "c" }])).toBe(false);
  const contexts = [{ name: "base", image: "busybox" }];
  const fields = { dockerfile: "", args: { A: "" }, target: "a", labels: { a: "" }, secrets: { a: "" }, contexts };
  for (const [name, value] of Object.entries(fields)) expect(await isSame([a, b], { [name]: value })).toBe(false);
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
