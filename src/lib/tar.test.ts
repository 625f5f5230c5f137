import { expect, test } from "bun:test";
import { readTar, type TarHeader, tarEnd, tarHeader, tarPadding } from "./tar.ts";

const bytes = (text: string) => new TextEncoder().encode(text);

function archiveOf(entries: readonly (readonly [TarHeader, string])[]): Uint8Array {
  const parts = entries.flatMap(([header, text]) => [tarHeader(header), bytes(text), tarPadding(header.size)]);
  return new Uint8Array(Buffer.concat([...parts, tarEnd]));
}

async function* inChunks(data: Uint8Array, size: number): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < data.length; at += size) yield data.subarray(at, at + size);
}

const file = (path: string, text: string): readonly [TarHeader, string] => [
  { path, type: "file", mode: 0o640, size: text.length, modifiedAt: 1_700_000_000 },
  text,
];
const longName = "n".repeat(180);
const entries = [
  [{ path: "ship", type: "directory", mode: 0o755, size: 0 }, ""] as const,
  file("ship/log", "ahoy"),
  file("ship/empty", ""),
  file(`ship/${"deck/".repeat(25)}rope`, "x".repeat(512)),
  file(`ship/${longName}`, "long"),
  [{ path: "ship/link", type: "symlink", mode: 0o777, size: 0, target: `../${longName}` }, ""] as const,
];

test.each([1, 700, 1 << 20])("an archive round-trips when read in chunks of %d bytes", async (size) => {
  const read: unknown[] = [];
  for await (const { content, ...header } of readTar(inChunks(archiveOf(entries), size))) {
    const pieces: Uint8Array[] = [];
    for await (const piece of content) pieces.push(piece);
    read.push([
      header.path.replace(/\/$/, ""),
      header.type,
      header.mode,
      header.target,
      Buffer.concat(pieces).toString(),
    ]);
  }
  expect(read).toEqual(entries.map(([h, text]) => [h.path, h.type, h.mode, h.target ?? "", text]));
});

test("unread content is skipped", async () => {
  const paths: string[] = [];
  for await (const { path, content } of readTar(
    inChunks(archiveOf([file("a", "x".repeat(2000)), file("b", "y")]), 300),
  )) {
    paths.push(path);
    for await (const _ of content) break;
  }
  expect(paths).toEqual(["a", "b"]);
});

test("a truncated or invalid archive is an error", async () => {
  const read = async (archive: Uint8Array) => {
    for await (const _ of readTar(inChunks(archive, 100)));
  };
  await expect(read(archiveOf([file("a", "x".repeat(2000))]).subarray(0, 1500))).rejects.toThrow("ends in the middle");
  await expect(read(bytes("no archive at all ".repeat(100)))).rejects.toThrow("not a tar archive");
});

test("the system's tar command can list a written archive", async () => {
  const { stdout, exitCode } = Bun.spawnSync(["tar", "tf", "-"], { stdin: archiveOf(entries) });
  expect(exitCode).toBe(0);
  expect(stdout.toString()).toBe(
    entries.map(([{ path, type }]) => `${path}${type === "directory" ? "/" : ""}\n`).join(""),
  );
});
