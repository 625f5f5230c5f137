import { expect, test } from "bun:test";
import {
  Cluster,
  composeDown,
  dropDeploymentRecords,
  type HazardTestCase,
  hazardsAfter,
  planAfter,
  type ScenarioStep,
  secret,
  service,
  workload,
} from "../../check/cluster.test_support.ts";

const app = (variables: string, value?: string, name = "app") => ({
  services: service(name, `volumes: ["data:/data"], environment: ${variables}`),
  environment: value === undefined ? {} : { PASSWORD: value },
});
const asWholeValue = '{PASSWORD: "$PASSWORD"}';
const asPartOfValue = '{URL: "pg://u:$PASSWORD@db"}';
const asPassThrough = "[PASSWORD]";
const withSecretKeys = (values: string) => ({
  manifests: [secret(values), workload("app", "envFrom: [{secretRef: {name: keys}}]")],
});
const blankPasswordHazard = ["blank:app:PASSWORD"];

const withEnvFile = (text: string | undefined, extraFields = "", path = "app.env") => ({
  services: service("app", `volumes: ["data:/data"], env_file: [{path: ${path}, required: false}], ${extraFields}`),
  files: text === undefined ? {} : { [path]: text },
});
const withBind = (environment: Record<string, string>) => ({
  services: service("app", `ports: ["\${BIND:-0.0.0.0}:8080:80"]`),
  environment,
});
const withDefault = (name: string) =>
  [{ [name]: "set" }, {}].map((environment) => ({ ...app(`{A: "\${${name}:-default}"}`), environment }));
const withVariables = (names: string[], services = ["app", "worker"], value = "x") => ({
  services: services.map((name) => service(name, `environment: [${names}]`)).join(", "),
  environment: Object.fromEntries(names.map((name) => [name, value])),
});
const forgetDefaults: ScenarioStep = ({ objects }) => {
  for (const [path, object] of objects)
    objects.set(path, JSON.parse(JSON.stringify(object).replaceAll("defaulted", "unknownField")));
};
const passwordAndOtherVariable = "PASSWORD=hunter2\nA=b";

/**
 * Each case has a title, a sequence of deploys, and the IDs of the hazards (risky changes) expected for the last
 * deploy. The "record" is the stored description of the previous deploy.
 */
const cases: HazardTestCase[] = [
  ["a variable that is removed from an env_file", [withEnvFile(passwordAndOtherVariable), withEnvFile("A=b")], []],
  [
    "a variable that is removed from an env_file, after compose down",
    [withEnvFile(passwordAndOtherVariable), composeDown, withEnvFile("A=b")],
    [],
  ],
  [
    "a variable that is removed from an env_file, without a record",
    [withEnvFile(passwordAndOtherVariable), dropDeploymentRecords, withEnvFile("A=b")],
    [],
  ],
  [
    "a variable that is removed from an env_file named .env",
    [withEnvFile(passwordAndOtherVariable, "", ".env"), withEnvFile("A=b", "", ".env")],
    [],
  ],
  [
    "an interpolated variable that is removed from .env",
    [{ ...app(asWholeValue), files: { ".env": passwordAndOtherVariable } }, app(asWholeValue)],
    blankPasswordHazard,
  ],
  [
    "a variable that is emptied in an env_file",
    [withEnvFile(passwordAndOtherVariable), withEnvFile("PASSWORD=\nA=b")],
    blankPasswordHazard,
  ],
  [
    "an optional env_file that is missing",
    [withEnvFile("PASSWORD=hunter2"), withEnvFile(undefined)],
    blankPasswordHazard,
  ],
  [
    "an optional env_file that is missing, after compose down",
    [withEnvFile("PASSWORD=hunter2"), composeDown, withEnvFile(undefined)],
    blankPasswordHazard,
  ],
  [
    "an optional env_file that is missing, without a record",
    [withEnvFile("PASSWORD=hunter2"), dropDeploymentRecords, withEnvFile(undefined)],
    blankPasswordHazard,
  ],
  ["an env_file whose last line is removed", [withEnvFile("PASSWORD=hunter2"), withEnvFile("")], []],
  [
    "a variable that is removed while another env_file has always been missing",
    [passwordAndOtherVariable, "A=b"].map((text) => ({
      services: service("app", "env_file: [app.env, {path: local.env, required: false}]"),
      files: { "app.env": text },
    })),
    [],
  ],
  ["a default that is removed", [app(`{A: "\${LEVEL:-1}"}`), app('{A: "$LEVEL"}')], []],
  ["a value that gives way to a default", [withBind({ BIND: "127.0.0.1" }), withBind({})], ["blank:app:BIND"]],
  ["a setting that gives way to a default", withDefault("LEVEL"), []],
  ["a password that gives way to a default", withDefault("DB_PASSWORD"), ["blank:app:DB_PASSWORD"]],
  ["a default that has always applied", [withBind({}), withBind({})], []],
  ["a default in the record of an earlier release", [withBind({}), forgetDefaults, withBind({})], []],
  ["a literal value that becomes empty", [app("{A: b}"), app('{A: ""}')], []],
  [
    "an unset variable of a service without volumes, after compose down",
    [withVariables(["A"], ["app"]), composeDown, withVariables(["A"], ["app"], "")],
    ["blank:app:A"],
  ],
  [
    "two variables of two services",
    [withVariables(["A", "B"]), withVariables(["A", "B"], undefined, "")],
    ["blank:A+B"],
  ],
  [
    "two variables that are confirmed one by one",
    [
      withVariables(["A", "B"], ["app"]),
      { ...withVariables(["A", "B"], ["app"], ""), allow: ["blank:app:A", "blank:app:B"] },
    ],
    ["blank:app:A", "blank:app:B"],
  ],
  [
    "a variable that an earlier deploy already removed from an env_file",
    [withEnvFile(passwordAndOtherVariable), withEnvFile("A=b"), withEnvFile("A=b")],
    [],
  ],
  [
    "a variable that moves to the Compose file",
    [withEnvFile(passwordAndOtherVariable), withEnvFile("A=b", "environment: {PASSWORD: x}")],
    [],
  ],
  ["an empty variable that is removed from an env_file", [withEnvFile("PASSWORD=\nA=b"), withEnvFile("A=b")], []],
  ["an env_file that is removed from the Compose file", [withEnvFile(passwordAndOtherVariable), app("{}")], []],
  ["an unset variable", [app(asWholeValue, "hunter2"), app(asWholeValue)], blankPasswordHazard],
  [
    "an unset variable, after compose down",
    [app(asWholeValue, "hunter2"), composeDown, app(asWholeValue)],
    blankPasswordHazard,
  ],
  [
    "an unset variable, without a record",
    [app(asWholeValue, "hunter2"), dropDeploymentRecords, app(asWholeValue)],
    blankPasswordHazard,
  ],
  [
    "an unset variable of a renamed service",
    [app(asWholeValue, "hunter2"), { ...app(asWholeValue, undefined, "web"), prunes: true }],
    ["blank:web:PASSWORD"],
  ],
  ["an unset variable inside a longer value", [app(asPartOfValue, "hunter2"), app(asPartOfValue)], blankPasswordHazard],
  [
    "an unset variable inside a longer value, without a record",
    [app(asPartOfValue, "hunter2"), dropDeploymentRecords, app(asPartOfValue)],
    ["blank:app:URL"],
  ],
  ["an unset pass-through variable", [app(asPassThrough, "hunter2"), app(asPassThrough)], blankPasswordHazard],
  [
    "an unset pass-through variable, without a record",
    [app(asPassThrough, "hunter2"), dropDeploymentRecords, app(asPassThrough)],
    blankPasswordHazard,
  ],
  [
    "a literal value that gets shorter while an unrelated variable is unset, without a record",
    [app('{N: "10", OPT: "$OPT"}'), dropDeploymentRecords, app('{N: "1", OPT: "$OPT"}')],
    [],
  ],
  ["a changed value", [app(asWholeValue, "hunter2"), app(asWholeValue, "x")], []],
  ["a removed variable", [app(asWholeValue, "hunter2"), app("{}")], []],
  ["a variable that was never set", [app(asPartOfValue), dropDeploymentRecords, app(asPartOfValue)], []],
  ["an emptied Secret key", [withSecretKeys("a: hunter2"), withSecretKeys('a: ""')], ["blank:secret:keys:a"]],
  ["a removed Secret key", [withSecretKeys("a: x, b: y"), withSecretKeys("a: x")], []],
];

test.each(cases)("checks for values that would become empty: %s", async (_, history, expected) => {
  expect(await hazardsAfter(history)).toEqual([...expected]);
});

test("never includes a variable's value in a hazard or in the deployment record", async () => {
  const { hazards, record } = await planAfter([
    app(asPartOfValue, "hunter2"),
    dropDeploymentRecords,
    app(asPartOfValue),
  ]);
  expect(JSON.stringify([hazards, record, (await planAfter([app(asPartOfValue, "hunter2")])).record])).not.toContain(
    "hunter2",
  );
});

test.each([
  ["SERVICE_PASSWORD_DB", "mine", true, true],
  ["SERVICE_PASSWORD_DB", "mine", false, true],
  ["SERVICE_FQDN_APP", "shop.example.com", true, true],
  ["SERVICE_PASSWORD_DB", "generated", false, false],
])(
  "checks whether a generated value would overwrite %s=%s (deployment record exists: %p)",
  async (name, value, hasRecord, isHazard) => {
    const cluster = new Cluster();
    const version = (variableValue: string) => ({
      ...app(`{URL: "pg://$${name}/db"}`),
      environment: { [name]: variableValue },
    });
    await cluster.deploy(version(value));
    if (!hasRecord) cluster.dropRecords();
    const bundle = { ...(await cluster.bundle(version("generated"))), generated: { [name]: "generated" } };
    const { hazards } = await cluster.plan({}, bundle);
    expect(hazards.map(({ id }) => id)).toEqual(isHazard ? [`blank:app:${name}`] : []);
  },
);
