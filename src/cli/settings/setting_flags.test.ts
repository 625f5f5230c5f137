/** Takes each setting from its flag through every entry point, so that they cannot disagree. */
import { describe, expect, test } from "bun:test";
import { Command } from "@commander-js/extra-typings";
import { parseRequest } from "../../apps/deploy/protocol/request.ts";
import { parseSettingsSecret, settingsData } from "../../apps/model/settings/saved.ts";
import {
  AppSettings,
  mergeSettings,
  type PolicySettings,
  SavedSettings,
  type SettingName,
  settingNames,
} from "../../apps/model/settings/schema.ts";
import { settingTable, Text } from "../../apps/model/settings/table.ts";
import type { DraftDefinition } from "../../apps/sources/commit/load_commit.ts";
import { defaultSettings, SourceChange, SourceSpec } from "../../apps/sources/definition/source.ts";
import { withChange } from "../../apps/sources/definition_change.ts";
import { formOf, requestOf } from "../../console/app/model/deploy/file_form.ts";
import { settingsFormOf } from "../../console/app/model/deploy/settings_form.ts";
import { changedFieldsOf, emptyForm } from "../../console/app/model/source_form.ts";
import type { Cli } from "../cli.ts";
import { describeReusedSettings } from "../deploy/settings.ts";
import { policyChangeOf, settingsChangeOf, withSettingFlags } from "./setting_flags.ts";

const hash = `$2b$10$${"a".repeat(53)}`;

/** In the order in which releases store the settings. */
const examples: { [Name in SettingName]: [args: string[], value: NonNullable<AppSettings[Name]>] } = {
  host: [["--host", "a.test"], "a.test"],
  port: [["--port", "81"], 81],
  tls: [["--tls", "internal"], "internal"],
  domains: [["--host", "+api:3000=b.test"], { "b.test": "api:3000" }],
  redirects: [["--redirect", "www.a.test=a.test"], { "www.a.test": "a.test" }],
  passwords: [["--password", `ann:${hash}`], { "*": `ann:${hash}` }],
  allowFrom: [["--allow-from", "a.test=192.0.2.0/24"], { "a.test": "192.0.2.0/24" }],
  httpsRedirect: [["--no-https-redirect"], "off"],
  probe: [["--probe", "/up"], "/up"],
  profiles: [["--profile", "tools"], ["tools"]],
  variables: [["-e", "TOKEN=secret"], { TOKEN: "secret" }],
  buildArgs: [["--build-arg", "KEY=secret"], { KEY: "secret" }],
  buildContext: [["--build-context", "app"], "app"],
  target: [["--target", "slim"], "slim"],
  volumes: [["-v", "data:/data"], { "/data": "data" }],
  databases: [["--with", "postgres:16"], { postgres: "16" }],
  releaseCommand: [["--release-command", "./migrate up"], "./migrate up"],
  schedules: [["--schedule", "web/tidy=@daily ./tidy"], { "web/tidy": "@daily ./tidy" }],
  releaseTimeout: [["--release-timeout", "1h"], "1h"],
  scale: [["--scale", "web=2"], { web: "2" }],
  failover: [["--failover"], true],
  updateOrder: [["--update-order", "web=stop-first"], { web: "stop-first" }],
  requestLog: [["--no-request-log"], "off"],
  startCommand: [["--start-command", "node app.js"], "node app.js"],
  procfile: [["--procfile"], true],
  syncWrites: [["--sync-writes"], true],
  continuousBackup: [["--no-continuous-backup"], "off"],
  memory: [["--memory", "512M"], { "*": "512M" }],
  cpus: [["--cpus", "web=0.5"], { web: "0.5" }],
};
const all = AppSettings.parse(Object.fromEntries(Object.entries(examples).map(([name, [, value]]) => [name, value])));
const saved = SavedSettings.parse({ ...all, directories: [] });

const flagsOf = (...args: string[]) => withSettingFlags(new Command()).parse(args, { from: "user" }).opts();
// Safe cast: these flags read no file.
const changeOf = (...args: string[]) => settingsChangeOf({ env: { environment: {} } } as Cli, flagsOf(...args));
const overTheWire = (value: unknown): unknown => JSON.parse(JSON.stringify(value));

const url = "https://git.test/shop.git";
const source: DraftDefinition = {
  version: 1,
  namespace: "shop",
  user: { name: "ann", groups: [] },
  credentials: {},
  variables: {},
  spec: { url, ...defaultSettings, host: "main.test" },
};

describe.each(settingNames)("the setting %s", (name) => {
  const [args, value] = examples[name];

  test("is the only one that its flag sets", async () => {
    expect(overTheWire(await changeOf(...args))).toEqual({ [name]: value });
  });

  test("is stored by a source, and kept by its next change", async () => {
    const changed = withChange(source, SourceChange.parse(overTheWire(await changeOf(...args))));
    const stored = { ...changed, spec: SourceSpec.parse(overTheWire(changed.spec)) };
    expect({ ...stored.spec, variables: stored.variables }[name]).toEqual(value);
    const complete = {
      ...source,
      spec: SourceSpec.parse({ ...source.spec, ...all }),
      variables: saved.variables,
      isDockerfileApp: name !== "profiles",
    };
    const { spec, variables } = withChange(complete, { path: "app" });
    expect({ ...spec, variables }[name]).toEqual(value);
  });

  // The form has fields of its own for these two.
  if (name === "variables" || name === "profiles") return;

  test("is sent only if the console's user edits it", () => {
    const form = { ...emptyForm, ...settingsFormOf(all) };
    const without = { ...emptyForm, ...settingsFormOf({ ...all, [name]: undefined }) };
    expect(changedFieldsOf(form, form)).toEqual({});
    expect(changedFieldsOf(form, without)).toMatchObject({ [name]: value });
  });
});

test("a deploy from the console keeps every setting", () => {
  const request = requestOf(formOf({ files: [{ path: "Dockerfile", text: "FROM a" }], ...all }));
  expect(AppSettings.parse(parseRequest(Buffer.from(JSON.stringify(request))))).toEqual(all);
});

test("the Secret has every setting in the order of earlier releases, so that an unchanged deploy leaves it alone", () => {
  const stored = parseSettingsSecret({ data: settingsData(saved) });
  expect(stored).toEqual(saved);
  const first = ["host", "port", "tls", "variables"];
  expect(Object.keys(stored ?? {})).toEqual([...new Set([...first, ...Object.keys(examples), "directories"])]);
});

test("a later deploy names each reused setting, without a secret", () => {
  const request = { directory: "/shop", change: { scale: { web: "3" }, port: 82 }, hasEnvFile: false };
  const reused = describeReusedSettings(saved, request);
  expect(reused).toHaveLength(settingNames.length - 2);
  expect(reused).toEqual(
    expect.arrayContaining(["--password ann", "--no-https-redirect", "--release-command './migrate up'", "--failover"]),
  );
  expect(reused.join()).not.toMatch(/secret|\$2b|--scale|--port/);
});

test("a later deploy quotes each reused value that a shell would change", () => {
  const settings = { variables: {}, directories: [], probe: "/up?a&b", buildContext: "my app", files: ["$a.yaml"] };
  const reused = describeReusedSettings(settings, { directory: "/shop", change: {}, hasEnvFile: false });
  expect(reused).toEqual(["--probe '/up?a&b'", "--build-context 'my app'", "--file '$a.yaml'"]);
});

describe("a value that is too large to store", () => {
  const long = "a".repeat(1025);
  const texts = Object.values(settingTable).filter(({ schema }) => schema === Text);

  test.each([
    ...texts.map(({ flag }) => [flag, long]),
    ["--profile", long],
    ["--build-arg", `${long}=1`],
    ["--volume", `data:/${long}`],
  ])("is rejected in one line that names %s", async (flag, value) => {
    await expect(changeOf(flag, value)).rejects.toThrow(new RegExp(`^${flag} is longer than 1024 characters: .+$`));
  });

  test("is rejected in the policy too", () => {
    expect(() => policyChangeOf(flagsOf("--auto-update", long))).toThrow("--auto-update is longer than 1024");
    const many = Array.from({ length: 101 }, (_, at) => `--allow-egress=h${at}.test`);
    expect(() => policyChangeOf(flagsOf(...many))).toThrow("--allow-egress is given more than 100 times");
  });
});

test.each([
  [["--no-port"], { port: null }],
  [["--no-failover"], { failover: null }],
  [["--target", ""], { target: null }],
  [["--profile", ""], { profiles: [] }],
  [["--no-probe"], { probe: "off" }],
])("%j resets the setting", async (args, change) => {
  expect(overTheWire(await changeOf(...args))).toEqual(change);
});

describe("the policy", () => {
  test.each<[string[], PolicySettings]>([
    [["--rehearse"], { rehearse: true }],
    [["--no-rehearse"], { rehearse: false }],
    [["--auto-update", "@daily", "--allow-egress", ""], { autoUpdate: "@daily", allowEgress: [] }],
    [["--no-auto-update"], { autoUpdate: false }],
  ])("of %j reaches a request, but not the settings that a rollback restores", async (args, policy) => {
    const request = { files: [{ path: "Dockerfile", text: "FROM a" }], ...policyChangeOf(flagsOf(...args)) };
    expect(parseRequest(Buffer.from(JSON.stringify(request)))).toEqual({ files: request.files, ...policy });
    expect(mergeSettings({}, { ...(await changeOf(...args)), ...request }, "compose")).toEqual({});
  });

  test("of a source is absent until it is given, and then stays, also if it is off", () => {
    expect(withChange(source, { ref: "main" }).spec).not.toHaveProperty("rehearse");
    for (const rehearse of [true, false])
      expect(withChange(withChange(source, { rehearse }), { ref: "main" }).spec.rehearse).toBe(rehearse);
  });
});
