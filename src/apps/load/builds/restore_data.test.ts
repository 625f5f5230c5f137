import { expect, test } from "bun:test";
import { treeBuildFiles } from "./files/build_files.ts";
import { restoreDataSeenByDocker } from "./files/prepare.ts";

test.each<[string, string | undefined]>([
  ["pgdata", "app/db/.wherry-restore"],
  ["**/.wherry-restore", undefined],
  ["db", undefined],
])("finds the data of a restore that the local Docker would read, if .dockerignore has %s", async (rule, expected) => {
  const texts = { "app/.dockerignore": rule, "app/db/.wherry-restore/pgdata": "rows" };
  const files = treeBuildFiles(
    new Map(Object.entries(texts).map(([path, text]) => [path, { bytes: Buffer.from(text) }])),
  );
  expect(await restoreDataSeenByDocker(files, { build: { context: "app" } } as never)).toBe(expected as never);
});
