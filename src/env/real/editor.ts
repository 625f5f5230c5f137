import { spawn } from "node:child_process";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Editor } from "../editor.ts";

export const realEditor: Editor = {
  async edit(command, text) {
    // Only the owner can read the directory, because the text may be a Secret.
    const directory = await mkdtemp(join(tmpdir(), "wherry-edit-"));
    const path = join(directory, "object.yaml");
    const remove = () => rm(directory, { recursive: true, force: true });
    await writeFile(path, text, { mode: 0o600 });
    try {
      const code = await new Promise<number | null>((resolve, reject) => {
        const editor = spawn("/bin/sh", ["-c", `${command} "$1"`, "sh", path], { stdio: "inherit" });
        editor.on("error", reject);
        editor.on("exit", resolve);
      });
      if (code !== 0) throw new Error(`there was a problem with the editor "${command}"`);
      return { text: await readFile(path, "utf8"), path, remove };
    } catch (error) {
      await remove();
      throw error;
    }
  },
};
