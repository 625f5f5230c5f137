import { expect, test } from "bun:test";
import { compareSync } from "bcryptjs";
import { checkSettings, mergeSettings, type Settings, type SettingsChange } from "../../apps/model/settings/schema.ts";
import { unsavedSettingNotes } from "../deploy/settings.ts";
import { type DomainFlags, domainChangeNotes, domainChangeOf } from "./domain_flags.ts";

const hash = `$2b$10$${"a".repeat(53)}`;
const two: Settings = { host: "web=a.test", port: 81, domains: { "api.test": "api:3000" } };
const merge = (before: Settings, flags: DomainFlags) => mergeSettings(before, domainChangeOf(flags), "compose");

test.each<[string, Settings, DomainFlags, Settings]>([
  ["are all kept", {}, { host: ["a.test", "B.test"] }, { host: "a.test", domains: { "b.test": "" } }],
  [
    "do not follow another's service",
    {},
    { host: ["api=b.test", "a.test"] },
    { host: "a.test", domains: { "b.test": "api" } },
  ],
  ["replace only the main domain", two, { host: ["web=c.test"] }, { ...two, host: "web=c.test" }],
  ["are added with +", { host: "a.test" }, { host: ["+b.test"] }, { host: "a.test", domains: { "b.test": "" } }],
  ["start with +", {}, { host: ["+b.test"] }, { host: "b.test" }],
  ["keep the main domain if another is named", two, { host: ["api.test"] }, two],
  ["change another domain's port", two, { host: ["api:1=api.test"] }, { ...two, domains: { "api.test": "api:1" } }],
  ["can be given in any order", two, { host: ["api:3000=api.test", "web=a.test"] }, two],
  ["are removed by name", two, { host: ["api.test-"] }, { host: "web=a.test", port: 81 }],
  ["do not inherit another service's port", two, { host: ["a.test-"] }, { host: "api:3000=api.test" }],
  [
    "inherit the service that they followed",
    { ...two, domains: { "b.test": "" } },
    { host: ["a.test-"] },
    { host: "web=b.test", port: 81 },
  ],
  [
    "take their own settings along",
    { ...two, redirects: { "www.test": "a.test" }, allowFrom: { "api.test": "::1", "*": "::2" } },
    { host: false },
    { allowFrom: { "*": "::2" } },
  ],
  [
    "leave a protection behind if they are only replaced",
    { host: "a.test", allowFrom: { "a.test": "::1" } },
    { host: ["b.test"] },
    { host: "b.test", allowFrom: { "a.test": "::1" } },
  ],
  [
    "get several users and ranges",
    {},
    { password: [`ann:${hash}`, `bob:${hash}`], allowFrom: ["a.test=::1, 10.0.0.0/8", "a.test=::2"] },
    { passwords: { "*": `ann:${hash}\nbob:${hash}` }, allowFrom: { "a.test": "::1,10.0.0.0/8,::2" } },
  ],
])("domains %s", (_, before, flags, expected) => {
  expect<Settings>({ ...merge(before, flags), setsPortVariable: undefined }).toEqual(expected);
});

test.each<[DomainFlags, string]>([
  [{ host: ["a.test", "a.test-"] }, "contradict"],
  [{ redirect: ["a.test"] }, "must be FROM=TO"],
  [{ redirect: ["a.test=a.test"] }, "could loop"],
  [{ redirect: ["a.test=b.test", "b.test=a.test"] }, "could loop"],
  [{ redirect: ["a.test=https://b.test"] }, "is not a hostname"],
  [{ password: ["secret"] }, "must be USER:PASSWORD"],
  [{ password: ["ann:"] }, "1 to 72 bytes"],
  [{ password: [`a nn:${hash}`] }, "needs a user name"],
  [{ allowFrom: ["10.0.0.0/33"] }, "is not an IP address"],
  [{ allowFrom: ["a.test="] }, "is empty"],
])("%j is rejected", (flags, message) => {
  expect(() => checkSettings(merge({}, flags), "compose")).toThrow(message);
});

test("the flag yields only a hash of the password", () => {
  const line = domainChangeOf({ password: ["a.test=ann:p=a:ss"] }).passwords?.["a.test"] ?? "";
  expect(compareSync("p=a:ss", line.replace(/^ann:/, ""))).toBe(true);
});

test("a request cannot store a password in plain text", () => {
  expect(() => checkSettings({ passwords: { "*": "ann:{PLAIN}secret" } }, "compose")).toThrow("not a bcrypt hash");
});

test.each<[DomainFlags, RegExp]>([
  [{ host: ["c.test"] }, /c.test replaces the domain a.test.*--host \+web=a.test/],
  [{ host: ["c.test"], redirect: ["a.test=c.test"] }, /^$/],
  [{ host: ["typo.test-"] }, /removes nothing/],
  [{ host: ["https://c.test"] }, /^$/],
])("%j is explained", (flags, note) => {
  expect(
    domainChangeNotes(two, merge(two, flags), domainChangeOf(flags))
      .map(({ text }) => text)
      .join(),
  ).toMatch(note);
});

test.each([
  [["bob"], /replaces the login of ann\./],
  [["bob", "ann"], /^$/],
])("the users %j in place of ann are explained", (users, note) => {
  const before = { ...two, passwords: { "*": `ann:${hash}` } };
  const flags = { password: users.map((user) => `${user}:${hash}`) };
  expect(
    domainChangeNotes(before, merge(before, flags), domainChangeOf(flags))
      .map(({ text }) => text)
      .join(),
  ).toMatch(note);
});

test.each<[SettingsChange, RegExp]>([
  [{ schedules: { tick: null } }, /--schedule tick has no saved value.*x-wherry-schedules/],
  [{ databases: { postgres: null } }, /--with postgres has no saved value.*Compose file/],
  [{ releaseCommand: null }, /--release-command has no saved value.*one-shot service/],
  [{ schedules: { "web/tidy": null } }, /^$/],
])("the removal %j gets a note if nothing is saved", (change, note) => {
  expect(
    unsavedSettingNotes({ schedules: { "web/tidy": "@daily x" } }, change)
      .map(({ text }) => text)
      .join(),
  ).toMatch(note);
});
