import { afterAll, beforeAll, describe } from "bun:test";
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join, relative } from "node:path";
import { resticContract } from "../../repository/restic_contract.ts";
import { realRestic } from "./restic.ts";

const resticBinary = process.env.WHERRY_TEST_RESTIC ?? "restic";

describe.skipIf(Bun.which(resticBinary) === null)("the real restic (needs restic)", () => {
  let directory = "";
  beforeAll(async () => {
    directory = await mkdtemp(`${tmpdir()}/wherry-restic-contract-`);
  });
  afterAll(() => rm(directory, { recursive: true, force: true }));

  resticContract(() => ({
    restic: realRestic({ executable: resticBinary }),
    destination: directory,
    directory,
    async write(path, text) {
      await mkdir(dirname(path), { recursive: true });
      await writeFile(path, text);
    },
    async readFiles(root) {
      const files: Record<string, string> = {};
      for (const entry of await readdir(root, { recursive: true, withFileTypes: true })) {
        const path = join(entry.parentPath, entry.name);
        if (entry.isFile()) files[relative(root, path)] = await readFile(path, "utf8");
      }
      return files;
    },
  }));
});
