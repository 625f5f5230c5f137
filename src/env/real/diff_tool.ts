import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { DiffTool, FileTexts } from "../diff_tool.ts";
import { runInShell } from "./host/shell.ts";

export const realDiffTool: DiffTool = {
  async compare(command, live, merged) {
    const directories: string[] = [];
    try {
      for (const [prefix, texts] of [
        ["LIVE-", live],
        ["MERGED-", merged],
      ] as const)
        directories.push(await writeDirectory(prefix, texts));
      return await runInShell(command, directories, /* codeIfKilled */ 2);
    } finally {
      for (const directory of directories) await rm(directory, { recursive: true, force: true });
    }
  },
};

/** Writes the files with owner-only permissions, because they may contain a Secret. */
async function writeDirectory(prefix: string, texts: FileTexts): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), prefix));
  for (const [file, text] of texts) await writeFile(join(directory, file), text, { mode: 0o600 });
  return directory;
}
