import { expect, test } from "bun:test";
import { readFile } from "node:fs/promises";
import { parse } from "yaml";
import { type Note, noteOf, textsOf } from "../../wherry_api/deploy/note.ts";
import { type AppVersion, Cluster, planAfter } from "../check/cluster.test_support.ts";
import type { Bundle } from "../model/bundle.ts";
import type { ClusterSnapshot } from "./facts/plan.ts";
import { newNotes } from "./new_notes.ts";

const app = (fields = ""): AppVersion => ({
  services: `web: {image: app, restart: always, read_only: true, ${fields}}`,
});
const plain = app();
const withLogging = app("logging: {}");
const withTwoKeys = app("logging: {}, cpuset: '1'");

test.each<[string, AppVersion[], string[]]>([
  ["at the first deploy", [withLogging], ["logging"]],
  ["only once", [withLogging, withLogging], []],
  ["only once, whatever the entry point", [withLogging, { ...withLogging, source: "shop" }], []],
  ["when it is added", [withLogging, withTwoKeys], ["cpuset"]],
  ["again if it returns", [withLogging, plain, withLogging], ["logging"]],
])("a note is shown %s", async (_, history, keys) => {
  const { notes } = await planAfter(history);
  expect(notes.map((note) => /^services\.web\.(\w+)/.exec(note.text)?.[1])).toEqual(keys);
});

test("a note stays old if its wording changes, and is new if its values do", () => {
  const show = (note: Note, notes?: string[]) =>
    // Safe casts: only these fields are read.
    newNotes({ record: { notes } } as ClusterSnapshot, { fileNotes: [] } as unknown as Bundle, [note]);
  const { digests } = show(noteOf`Kept: ${"db"} is kept`);
  expect(show(noteOf`Kept: Wherry keeps ${"db"}`, digests).notes).toEqual([]);
  expect(show(noteOf`Kept: ${"web"} is kept`, digests).notes).toHaveLength(1);
});

test("a rollback neither repeats nor forgets a note", async () => {
  const cluster = new Cluster();
  const { record } = await cluster.deploy(withLogging);
  const rollback = await cluster.plan(plain, { ...(await cluster.bundle(plain)), fileNotes: undefined });
  expect([rollback.notes, rollback.record?.notes]).toEqual([[], record?.notes]);
});

test.each(["wordpress", "gitea", "node-red", "wagtail"])("%s deploys a second time without a note", async (name) => {
  const path = new URL(`../../../test/fixtures/real_apps/${name}/compose.yaml`, import.meta.url);
  const file = parse(await readFile(path, "utf8"));
  const [services = "", volumes = "", networks = ""] = ["services", "volumes", "networks"].map((key) =>
    JSON.stringify(file[key] ?? {}).slice(1, -1),
  );
  for (const place of [{}, { node: "n1" }]) {
    const version = { services, volumes, networks, files: { ".env": "DB_PASSWORD=x" }, ...place };
    expect(textsOf((await planAfter([version])).notes).join()).not.toMatch(/IPv4/);
    expect((await planAfter([version, version])).notes).toEqual([]);
  }
});
