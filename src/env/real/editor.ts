import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { decodeFile } from "../../lib/user_files/decode.ts";
import type { Editor } from "../editor.ts";
import { runInShell } from "./host/shell.ts";

export const realEditor: Editor = {
  async edit(command, text) {
    // Only the owner can read the directory, because the text may be a Secret.
    const directory = await mkdtemp(join(tmpdir(), "wherry-edit-"));
    const path = join(directory, "object.yaml");
    const remove = () => rm(directory, { recursive: true, force: true });
    await writeFile(path, text, { mode: 0o600 });
    try {
      const code = await runInShell(command, [path]);
      if (code !== 0) throw new Error(`there was a problem with the editor "${command}"`);
      // An editor may add a byte order mark, and change the line endings.
      const edited = decodeFile(await readFile(path)).replaceAll("\r\n", "\n");
      return { text: edited, path, remove };
    } catch (error) {
      await remove();
      throw error;
    }
  },
};
