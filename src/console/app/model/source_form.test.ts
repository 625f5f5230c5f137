import { expect, test } from "bun:test";
import { settingsFormOf, settingsOfForm } from "./deploy/settings_form.ts";
import { changedFieldsOf, emptyForm, newSourceOf, parseVariables, type SourceForm } from "./source_form.ts";

test("variables are read like a .env file, and a malformed line is reported without its content", () => {
  const text = "# comment\nA=1 # one\n\nexport B = \"two # words\"\nC='$x'\nD=\nOLD-\nE=a=b-";
  expect(parseVariables(text)).toEqual({ A: "1", B: "two # words", C: "$x", D: "", OLD: null, E: "a=b-" });
  expect(() => parseVariables("A=1\nhunter2")).toThrow("Line 2 of the variables is not NAME=value.");
});

test("sends only the credentials that the URL's protocol can use", () => {
  const form = { ...emptyForm, token: "t", sshKey: "k" };
  const credentialsFor = (url: string) => newSourceOf({ ...form, url }, undefined).credentials;
  expect(credentialsFor("https://example.com/a.git")).toEqual({ token: "t" });
  expect(credentialsFor("git@example.com:a.git")).toEqual({ sshKey: "k" });
  expect(credentialsFor("git://example.com/a.git")).toEqual({});
});

test("an update request contains only the fields that were edited", () => {
  const stored = { ...emptyForm, url: "https://example.com/a.git", ref: "v1", path: "app", prune: true };
  const changeFor = (edits: Partial<SourceForm>) => changedFieldsOf({ ...stored, ...edits }, stored);
  expect(changeFor({})).toEqual({});
  expect(changeFor({ variables: "A=1" })).toEqual({ variables: { A: "1" } });
  expect(changeFor({ ref: "", prune: false })).toEqual({ ref: "", prune: false });
  expect(changeFor({ url: "https://example.org/a.git" })).toEqual({
    url: "https://example.org/a.git",
    keepCredentials: false,
  });
});

test("an update removes a database or a command only if the user has deleted it", () => {
  const databases = { postgres: "", redis: "7" };
  const stored = { ...emptyForm, databases, releaseCommand: "a", schedules: { a: "@daily a" } };
  expect(changedFieldsOf({ ...stored, ref: "v2" }, stored)).toEqual({ ref: "v2" });
  expect(
    changedFieldsOf({ ...stored, databases: { postgres: "" }, releaseCommand: "", schedules: {} }, stored),
  ).toEqual({
    databases: { redis: null },
    releaseCommand: null,
    schedules: { a: null },
  });
});

test("the form keeps every setting of the domains, and does not send a saved password again", () => {
  const settings = {
    host: "web=a.test",
    tls: "auto",
    domains: { "b.test": "api:81" },
    httpsRedirect: "off",
    redirects: { "www.test": "a.test" },
    allowFrom: { "*": "::1,::2", "b.test": "::3" },
    passwords: { "*": "ann:\nbob:" },
  } as const;
  const stored = { ...emptyForm, ...settingsFormOf(settings) };
  expect(settingsOfForm(stored)).toEqual(settings);
  const passwords = { ...stored.passwords, "b.test": "cy:h" };
  expect(changedFieldsOf({ ...stored, passwords, redirects: {} }, stored)).toEqual({
    passwords: { "b.test": "cy:h" },
    redirects: { "www.test": null },
  });
});
