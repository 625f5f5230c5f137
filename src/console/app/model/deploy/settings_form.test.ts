import { expect, test } from "bun:test";
import { mergeSettings } from "../../../../apps/model/settings/schema.ts";
import { sourceChangeOf } from "./app_edit.ts";
import { findRowProblem } from "./row_problem.ts";
import { cronOf, scheduleWords, timingOf } from "./schedule_words.ts";
import {
  editedEntries,
  type SettingsForm,
  settingsFormOf,
  settingsOfForm,
  unusedVolumeName,
  withDomain,
  withEntry,
  withMainDomain,
  withoutDomain,
  withoutEdit,
} from "./settings_form.ts";

const before = {
  host: "web=a.test",
  port: 8080,
  tls: "internal",
  domains: { "b.test": "api:81", "c.test": "" },
  redirects: { "www.test": "b.test" },
  passwords: { "b.test": "ann:h" },
  allowFrom: { "b.test": "::1" },
  schedules: { "web/odd": "CRON_TZ=UTC  @every 90s  ./odd" },
  scale: { mail_worker: "0" },
} satisfies SettingsForm;

test("editing one row leaves every other value as the command line has set it", () => {
  const after = withEntry(settingsFormOf(before), "scale", "web", "2");
  expect(editedEntries(before, after)).toEqual([["scale", "web"]]);
  expect(settingsOfForm(after)).toEqual({ ...before, scale: { mail_worker: "0", web: "2" } });
});

test("a renamed domain keeps its redirect, password and allowed addresses", () => {
  expect(withDomain(before, "b.test", "api:81", "d.test")).toEqual({
    ...before,
    domains: { "d.test": "api:81", "c.test": "" },
    redirects: { "www.test": "d.test" },
    passwords: { "d.test": "ann:h" },
    allowFrom: { "d.test": "::1" },
  });
});

test("a removed domain takes its redirect and protections along, and Undo brings them back", () => {
  const after = withoutDomain(before, "b.test", false);
  const { redirects, passwords, allowFrom, ...rest } = before;
  expect(settingsOfForm(after)).toEqual({ ...rest, domains: { "c.test": "" } });
  expect(editedEntries(before, withoutEdit(before, after, ["domains", "b.test"], false))).toEqual([]);
});

test("another main domain changes where no domain leads", () => {
  const domains = { "a.test": "web:8080", "c.test": "web:8080" };
  expect(withMainDomain(before, "b.test", false)).toEqual({
    ...before,
    host: "api:81=b.test",
    port: undefined,
    domains,
  });
  expect(withoutDomain(before, "a.test", false)).toMatchObject({ host: "web=c.test", port: 8080 });
});

test.each([true, false])("the last domain's settings go with it (Dockerfile app: %p)", (isDockerfileApp) => {
  const after = withoutDomain({ host: "a.test", port: 80, tls: "internal" }, "a.test", isDockerfileApp);
  expect(settingsOfForm(after)).toEqual(isDockerfileApp ? { port: 80 } : {});
});

test.each([
  ["a removed main domain", withoutDomain(before, "a.test", false)],
  ["a removed other domain", withoutDomain(before, "b.test", false)],
  ["a renamed main domain", withDomain(before, "a.test", "web", "d.test")],
  ["a renamed other domain", withDomain(before, "b.test", "api:81", "d.test")],
  ["another main domain", withMainDomain(before, "b.test", false)],
])("after %s, a Git source has what the form shows", (_, after) => {
  const change = sourceChangeOf({ settings: { before: settingsFormOf(before), after: settingsFormOf(after) } });
  expect(settingsOfForm(mergeSettings(before, change, "compose"))).toEqual(settingsOfForm(after));
});

test.each([
  ["*/15 * * * *", "Every 15 minutes"],
  ["0 * * * *", "Every hour"],
  ["5 3 * * *", "Every day at 03:05 (UTC)"],
  ["30 18 * * 0", "Every Sunday at 18:30 (UTC)"],
  ["0 0 31 * *", "Every month on day 31 at 00:00 (UTC)"],
  ["*/7 * * * *", "On the cron schedule */7 * * * * (UTC)"],
  ["0 3 1 * 1", "On the cron schedule 0 3 1 * 1 (UTC)"],
  ["@every 90s", "On the cron schedule @every 90s (UTC)"],
])("the schedule %s passes through the controls unchanged", (cron, words) => {
  expect([cronOf(timingOf(cron)), scheduleWords(cron, "UTC")]).toEqual([cron, words]);
});

test("a refusal is traced to its row", async () => {
  const problemOf = async ({ scale = {} }: SettingsForm) =>
    ["db", "cache"].flatMap((name) => (scale[name] ? `${name} cannot be scaled.` : []))[0];
  const find = async (scale: Record<string, string>, preview: typeof problemOf = problemOf) =>
    findRowProblem({ before: {}, after: { scale }, isDockerfileApp: false }, `${await preview({ scale })}`, preview);
  const atDb = { entry: ["scale", "db"], text: "db cannot be scaled." } as const;
  expect(await find({ web: "2", db: "2" })).toEqual(atDb);
  expect(await find({ cache: "2", web: "2", db: "2" })).toEqual(atDb);
  expect(await find({ web: "2" }, async () => "the file is not YAML")).toBeUndefined();
});

test.each([
  ["/d", "d-3"],
  ["/uploads", "uploads-2"],
  ["/my/files", "my-files-2"],
  ["/postgres/data", "postgres-data-2"],
  ["/cache", "cache"],
  ["/config", "config"],
])("a new volume at %s gets the unused name %s", (path, name) => {
  const deployed = { volumes: { "/app/uploads": "uploads", "/cache": "cache" } };
  const edited = { volumes: { "/data": "d", "/a": "d-2:ro", "/b": "My_Files", "/c": "./config", "/e": "" } };
  expect(unusedVolumeName([deployed, edited], path)).toBe(name);
});
