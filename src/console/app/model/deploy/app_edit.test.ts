import { expect, test } from "bun:test";
import { editedRequest, sourceChangeOf } from "./app_edit.ts";
import { changedPartsOf, settingChangesOf } from "./change_words.ts";
import { settingsFormOf } from "./settings_form.ts";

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

test("a release names what it has changed, and a first release nothing", () => {
  const paths = ["image", "env[A]", "env[B].value", "env[SAME].valueFrom.secretKeyRef.name"];
  const fields = paths.map((path) => `spec.template.spec.containers[web].${path}`);
  const route = { object: "Ingress/web", action: "create", fields: [] };
  expect(changedPartsOf({ changes: [route] })).toEqual([]);
  expect(changedPartsOf({ changes: [{ object: "Deployment/web", action: "change", fields }, route] })).toEqual([
    "the image of web",
    "A",
    "B",
    "domains",
  ]);
});

test("a preview names a domain once if its route changes", () => {
  const lines = [
    { sign: "-", text: "Domain: a.test" },
    { sign: "+", text: "Domain: web:80=a.test" },
  ] as const;
  expect(settingChangesOf(lines)).toEqual([{ action: "change", text: "Domain: a.test opens web on port 80" }]);
});
