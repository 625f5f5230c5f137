import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";

/** The first bytes of files, as Latin-1. */
export const png = "\x89PNG\r\n\x1a\n picture";
export const sqlite = "SQLite format 3\0".padEnd(4096, "\0");
export const wal = "\x37\x7f\x06\x82 frames";

export function temporaryDirectory() {
  const path = mkdtempSync(`${tmpdir()}/wherry-files-`);
  return { path, [Symbol.dispose]: () => rmSync(path, { recursive: true, force: true }) };
}

export function writeFiles(root: string, files: Readonly<Record<string, string>>): void {
  mkdirSync(root, { recursive: true });
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(`${root}${path}`), { recursive: true });
    writeFileSync(`${root}${path}`, text, "latin1");
  }
}
