import { expect, test } from "bun:test";
import {
  type Case,
  Cluster,
  down,
  hazardsAfter,
  planAfter,
  secret,
  service,
  upgrade,
  workload,
} from "../cluster.test_support.ts";

const app = (variables: string, value?: string, name = "app") => ({
  services: service(name, `volumes: ["data:/data"], environment: ${variables}`),
  environment: value === undefined ? {} : { PASSWORD: value },
});
const [whole, part, passed] = ['{PASSWORD: "$PASSWORD"}', '{URL: "pg://u:$PASSWORD@db"}', "[PASSWORD]"];
const keys = (values: string) => ({
  manifests: [secret(values), workload("app", "envFrom: [{secretRef: {name: keys}}]")],
});
const blank = ["blank:app:PASSWORD"];

const filed = (text: string | undefined, more = "", path = "app.env") => ({
  services: service("app", `volumes: ["data:/data"], env_file: [{path: ${path}, required: false}], ${more}`),
  files: text === undefined ? {} : { [path]: text },
});
const both = "PASSWORD=hunter2\nA=b";

/**
 * Each case has a title, a sequence of deploys, and the IDs of the hazards (risky changes) expected for the last
 * deploy. The "record" is the stored description of the previous deploy.
 */
const cases: Case[] = [
  ["a variable that leaves an env_file", [filed(both), filed("A=b")], blank],
  ["a variable that leaves an env_file, after down", [filed(both), down, filed("A=b")], blank],
  ["a variable that leaves an env_file, without a record", [filed(both), upgrade, filed("A=b")], blank],
  ["a variable that leaves .env as an env_file", [filed(both, "", ".env"), filed("A=b", "", ".env")], blank],
  ["a variable that leaves .env", [{ ...app(whole), files: { ".env": both } }, app(whole)], blank],
  ["a variable that is emptied in an env_file", [filed(both), filed("PASSWORD=\nA=b")], blank],
  ["an optional env_file that is missing", [filed("PASSWORD=hunter2"), filed(undefined)], blank],
  ["a variable that has left an env_file, once confirmed", [filed(both), filed("A=b"), filed("A=b")], []],
  ["a variable that moves to the Compose file", [filed(both), filed("A=b", "environment: {PASSWORD: x}")], []],
  ["an empty variable that leaves an env_file", [filed("PASSWORD=\nA=b"), filed("A=b")], []],
  ["an env_file that is removed from the Compose file", [filed(both), app("{}")], []],
  ["an unset variable", [app(whole, "hunter2"), app(whole)], blank],
  ["an unset variable, after down", [app(whole, "hunter2"), down, app(whole)], blank],
  ["an unset variable, without a record", [app(whole, "hunter2"), upgrade, app(whole)], blank],
  [
    "an unset variable of a renamed service",
    [app(whole, "hunter2"), { ...app(whole, undefined, "web"), prunes: true }],
    ["blank:web:PASSWORD"],
  ],
  ["a part of a value", [app(part, "hunter2"), app(part)], blank],
  ["a part of a value, without a record", [app(part, "hunter2"), upgrade, app(part)], ["blank:app:URL"]],
  ["a variable that is passed on", [app(passed, "hunter2"), app(passed)], blank],
  ["a variable that is passed on, without a record", [app(passed, "hunter2"), upgrade, app(passed)], blank],
  [
    "a shorter literal beside an optional variable, without a record",
    [app('{N: "10", OPT: "$OPT"}'), upgrade, app('{N: "1", OPT: "$OPT"}')],
    [],
  ],
  ["a changed value", [app(whole, "hunter2"), app(whole, "x")], []],
  ["a removed variable", [app(whole, "hunter2"), app("{}")], []],
  ["a variable that was never set", [app(part), upgrade, app(part)], []],
  ["an emptied key", [keys("a: hunter2"), keys('a: ""')], ["blank:secret:keys:a"]],
  ["a removed key", [keys("a: x, b: y"), keys("a: x")], []],
];

test.each(cases)("checks for values that would become empty: %s", async (_, history, expected) => {
  expect(await hazardsAfter(history)).toEqual([...expected]);
});

test("never includes a variable's value in a hazard or in the deployment record", async () => {
  const { hazards, record } = await planAfter([app(part, "hunter2"), upgrade, app(part)]);
  expect(JSON.stringify([hazards, record, (await planAfter([app(part, "hunter2")])).record])).not.toContain("hunter2");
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
    const version = (given: string) => ({ ...app(`{URL: "pg://$${name}/db"}`), environment: { [name]: given } });
    await cluster.deploy(version(value));
    if (!hasRecord) cluster.dropRecords();
    const bundle = { ...(await cluster.bundle(version("generated"))), generated: { [name]: "generated" } };
    const { hazards } = await cluster.plan({}, bundle);
    expect(hazards.map(({ id }) => id)).toEqual(isHazard ? [`blank:app:${name}`] : []);
  },
);
