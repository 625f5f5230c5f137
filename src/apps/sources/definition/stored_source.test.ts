/** Reads what 0.2.1 has stored for a Git source with a Dockerfile. `source` is what its API returned. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { parseRecord } from "../../model/record/store.ts";
import { readContent } from "../../model/releases/content.ts";
import { parseStoredSource, toApiSource } from "./stored_source.ts";

const { objects, source } = JSON.parse(
  readFileSync(join(import.meta.dirname, "testdata/source_of_02d5d53.json"), "utf8"),
);
const objectNamed = (name: string) => objects.find((one: { metadata: { name: string } }) => one.metadata.name === name);

test("a source of 0.2.1 is returned as that release returned it, and keeps its build's log", () => {
  const stored = parseStoredSource(objectNamed("wherry-source-shop")) ?? expect.unreachable();
  expect(toApiSource(stored)).toMatchObject(source);
  expect(stored.readBuilds()).toMatchObject({ images: [], log: { text: expect.stringContaining("compiled") } });
});

test("the record and the release of a source of 0.2.1 are read", async () => {
  const record = parseRecord(objectNamed("wherry-project.shop")) ?? expect.unreachable();
  expect(record).toMatchObject({ owner: { type: "source", name: "shop" }, services: [{ name: "web" }] });
  // Safe cast: the reader sends one GET.
  const api = { json: async () => objectNamed("wherry-project.shop.release-1") } as unknown as RestClient;
  expect((await readContent(api, record.id, 1))?.objects.map(({ kind }) => kind)).toContain("Deployment");
});
