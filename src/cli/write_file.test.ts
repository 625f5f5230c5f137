import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realDisk } from "../env/real/fs/disk.ts";
import { realLocalFiles } from "../env/real/fs/local_files.ts";
import { realRandom } from "../env/real/random.ts";
import { cliWith } from "./laptop/cli.test_support.ts";
import { checkDestination, writeWhole } from "./write_file.ts";

const directory = mkdtempSync(join(tmpdir(), "write-file-"));
afterAll(() => rmSync(directory, { recursive: true }));
const { cli } = cliWith({ disk: realDisk, files: realLocalFiles, random: realRandom });

test("a file is replaced only by a complete one", async () => {
  const path = join(directory, "shop.sql");
  writeFileSync(path, "old");
  async function* content(fails: boolean) {
    yield Buffer.from("ne");
    expect(readFileSync(path, "utf8")).toBe("old");
    if (fails) throw new Error("cut");
    yield Buffer.from("w");
  }
  await expect(writeWhole(cli, path, content(true))).rejects.toThrow("cut");
  expect(readdirSync(directory)).toEqual(["shop.sql"]);
  await checkDestination(cli, "shop.sql", path);
  expect(await writeWhole(cli, path, content(false))).toBe(3);
  expect([readFileSync(path, "utf8"), statSync(path).mode & 0o777]).toEqual(["new", 0o600]);
});

test("a device, a directory and a missing directory are refused", async () => {
  for (const path of ["/dev/null", directory, join(directory, "no/shop.sql")])
    await expect(checkDestination(cli, path, path)).rejects.toThrow(/not a regular file|does not exist/);
});
