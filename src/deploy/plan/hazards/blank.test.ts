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

const cases: Case[] = [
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

test.each(cases)("%s", async (_, history, expected) => {
  expect(await hazardsAfter(history)).toEqual([...expected]);
});

test("neither a hazard nor the record has a value", async () => {
  const { hazards, record } = await planAfter([app(part, "hunter2"), upgrade, app(part)]);
  expect(JSON.stringify([hazards, record, (await planAfter([app(part, "hunter2")])).record])).not.toContain("hunter2");
});

test.each([
  ["SERVICE_PASSWORD_DB", "mine", true, true],
  ["SERVICE_PASSWORD_DB", "mine", false, true],
  ["SERVICE_FQDN_APP", "shop.example.com", true, true],
  ["SERVICE_PASSWORD_DB", "generated", false, false],
])("a generated %s after the value %s, with a record: %p", async (name, value, hasRecord, isHazard) => {
  const cluster = new Cluster();
  const version = (given: string) => ({ ...app(`{URL: "pg://$${name}/db"}`), environment: { [name]: given } });
  await cluster.deploy(version(value));
  if (!hasRecord) cluster.dropRecords();
  const bundle = { ...(await cluster.bundle(version("generated"))), generated: { [name]: "generated" } };
  const { hazards } = await cluster.plan({}, bundle);
  expect(hazards.map(({ id }) => id)).toEqual(isHazard ? [`blank:app:${name}`] : []);
});
