import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { DeploymentRecord, RecordedService, recordKey } from "./record.ts";

const fixture = join(import.meta.dirname, "../../sources/definition/testdata/source_of_02d5d53.json");
const objects: { data?: Record<string, string> }[] = JSON.parse(readFileSync(fixture, "utf8")).objects;
/** The record as 0.2.1 stored it. */
const stored = JSON.parse(objects.map(({ data }) => data?.[recordKey]).find(Boolean) ?? "");
const [web] = stored.services;
const volume = { path: "/data", isWritable: true, backing: { type: "claim", name: "data" } };

test("a record of 0.2.1 is read whole, and is the same after it is stored again", () => {
  expect(web).not.toHaveProperty("description");
  const record = DeploymentRecord.parse(stored);
  expect(record).toEqual({ ...stored, services: [{ ...web, description: {} }] });
  expect(DeploymentRecord.parse(JSON.parse(JSON.stringify(record)))).toEqual(record);
});

test.each([
  [
    { image: "postgres:16" },
    { engine: "postgres", isServer: true, major: 16, distribution: "debian", holdsData: true },
  ],
  [{ image: "valkey/valkey:8" }, { engine: "redis", isServer: true, holdsData: true }],
  [{ mounts: [volume] }, { holdsData: true }],
])("a service without a description is described by %j", (fields, description) => {
  expect<unknown>(RecordedService.parse({ ...web, ...fields }).description).toEqual(description);
});

test("a stored description outranks the image's name", () => {
  const description = { engine: "postgres", isOneShot: true } as const;
  expect(RecordedService.parse({ ...web, image: "postgres:16", description }).description).toEqual(description);
});
