import { expect, test } from "bun:test";
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startProcess, startShop } from "./databases.test_support.ts";

test("MySQL is dumped with the password in a file, and an import names the way by hand", async () => {
  const root = mkdtempSync(join(tmpdir(), "wherry-mysql-"));
  const programs = {
    mysql: String.raw`cat >/dev/null; printf '8.4.0\troot@localhost\napp\napp\t16384\n'`,
    mysqldump: 'echo "$MYSQL_PWD $*"',
  };
  for (const [name, script] of Object.entries(programs))
    writeFileSync(join(root, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  for (const name of ["sh", "cat", "head"]) symlinkSync(Bun.which(name) ?? "", join(root, name));
  writeFileSync(join(root, "password"), "secret\n");
  const env = { PATH: root, MYSQL_DATABASE: "app", MYSQL_ROOT_PASSWORD_FILE: join(root, "password") };
  const shop = await startShop("mysql:8.4", (command) => startProcess(command, env));
  try {
    const dump = await shop.wherry(["db", "dump", "shop"]);
    expect(dump.out).toMatch(/^secret -uroot .* --no-tablespaces --set-gtid-purged=OFF -- app\n$/);
    expect(await shop.import(dump.out)).toMatchObject({ code: 1, err: expect.stringContaining("db shell APP <") });
  } finally {
    await shop.stop();
    rmSync(root, { recursive: true });
  }
});
