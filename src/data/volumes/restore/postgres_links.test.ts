import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { hasPostgresLinks } from "./postgres_links.ts";
import { realRestoreFiles } from "./real/files.ts";

const root = mkdtempSync(`${tmpdir()}/wherry-postgres-links-`);
afterAll(() => rmSync(root, { recursive: true }));

for (const directory of [".", "pgdata", "18/docker"])
  for (const link of ["pg_tblspc/16385", "pg_wal"])
    test(`finds the link ${link} in ${directory}, although its target exists only in the container`, async () => {
      const volume = mkdtempSync(`${root}/volume-`);
      const data = `${volume}/${directory}`;
      for (const name of ["pg_tblspc", "pg_wal"]) mkdirSync(`${data}/${name}`, { recursive: true });
      writeFileSync(`${volume}/.psql_history`, "");
      expect(await hasPostgresLinks(realRestoreFiles, volume)).toBe(false);

      rmSync(`${data}/${link}`, { recursive: true, force: true });
      symlinkSync(`${root}/missing`, `${data}/${link}`);
      expect(await hasPostgresLinks(realRestoreFiles, volume)).toBe(true);
    });
