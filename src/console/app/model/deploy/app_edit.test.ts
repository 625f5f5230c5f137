import { expect, test } from "bun:test";
import { editedRequest, sourceChangeOf } from "./app_edit.ts";
import { settingChangesOf } from "./change_words.ts";
import { type SettingsForm, settingsFormOf } from "./settings_form.ts";

const before = settingsFormOf({ host: "shop.example.com" });
const settings = { before, after: { ...before, scale: { web: "2" } } };

test("an edit keeps what another deploy has changed meanwhile, and a variable that is empty", () => {
  const files = [{ path: "compose.yaml", text: "services: {}" }];
  const latest = { files, name: "shop", host: "new.example.com", variables: { EMPTY: "", OLD: "1" } };
  expect(editedRequest(latest, { settings })).toMatchObject({ ...latest, scale: { web: "2" } });
  expect(editedRequest(latest, { variables: { OLD: null, NEW: "2" } })).toEqual({
    ...latest,
    variables: { EMPTY: "", NEW: "2" },
  });
});

const edited = (latest: SettingsForm, base: SettingsForm, after: SettingsForm) =>
  editedRequest({ files: [{ path: "Dockerfile", text: "FROM x" }], ...latest }, { settings: { before: base, after } });

test.each(["domains", "redirects", "passwords", "allowFrom", "volumes", "schedules", "memory", "buildArgs"] as const)(
  "an edit of a row in %s keeps the rows that another deploy has added, changed or removed",
  (list) => {
    const base = { host: "a.test", [list]: { kept: "1", theirs: "1", gone: "1", mine: "1", dropped: "1" } };
    const latest = { host: "a.test", [list]: { kept: "1", theirs: "2", mine: "1", dropped: "1", other: "1" } };
    const after = { host: "a.test", [list]: { kept: "1", theirs: "1", gone: "1", mine: "2", added: "1" } };
    expect(edited(latest, base, after)[list]).toEqual({ kept: "1", theirs: "2", mine: "2", other: "1", added: "1" });
  },
);

test.each<[string, SettingsForm, SettingsForm, SettingsForm, SettingsForm]>([
  ["both add a first", {}, { host: "b.test" }, { host: "c.test" }, { host: "b.test", domains: { "c.test": "" } }],
  [
    "the main one is renamed",
    { host: "a.test" },
    { host: "a.test", domains: { "b.test": "" } },
    { host: "c.test" },
    { host: "c.test", domains: { "b.test": "" } },
  ],
  [
    "the only one is removed",
    { host: "a.test", tls: "internal" },
    { host: "a.test", tls: "internal", domains: { "b.test": "" } },
    {},
    { host: "b.test", tls: "internal" },
  ],
])("another user's domain stays if %s", (_, base, latest, after, expected) => {
  expect(settingsFormOf(edited(latest, base, after))).toEqual(expected);
});

test("a Git source gets only the edited settings", () => {
  expect(sourceChangeOf({ settings, variables: { A: null } })).toEqual({ scale: { web: "2" }, variables: { A: null } });
});

test("a preview names a changed variable once", () => {
  const lines = [
    { sign: "-", text: "Variable: A=***" },
    { sign: "-", text: "Variable: B=***" },
    { sign: "+", text: "Variable: A=***" },
    { sign: " ", text: "…" },
    { sign: "+", text: "Domain: shop.example.com" },
  ] as const;
  expect(settingChangesOf(lines)).toEqual([
    { action: "change", text: "Variable: A" },
    { action: "delete", text: "Variable: B" },
    { action: "create", text: "Domain: shop.example.com" },
  ]);
});

test.each([
  ["Domain: api:3000=api.test", "Domain: api.test opens api on port 3000"],
  ["Redirect: www.test=a.test", "Redirect: www.test to a.test"],
  ["Password: a.test=ada:***", "Password: ada at a.test"],
  ["Scale: web=2", "Scale: web runs 2 copies"],
  ["Schedule: web/tidy=30 3 * * 1 ./tidy a=b", "Schedule: tidy in web. Every Monday at 03:30 (UTC): ./tidy a=b"],
  ["Volume: data:/var/lib/app", "Volume: /var/lib/app, kept in data"],
  ["Release command: A=1 ./migrate", "Release command: A=1 ./migrate"],
])("a preview shows %s without the flag's syntax", (text, words) => {
  expect(settingChangesOf([{ sign: "+", text }])).toEqual([{ action: "create", text: words }]);
});

test("a preview names a domain once if its route changes", () => {
  const lines = [
    { sign: "-", text: "Domain: a.test" },
    { sign: "+", text: "Domain: web:80=a.test" },
  ] as const;
  expect(settingChangesOf(lines)).toEqual([{ action: "change", text: "Domain: a.test opens web on port 80" }]);
});
