import { expect, test } from "bun:test";
import { nodeKind } from "../../../kinds/core/node.ts";
import { storedObject } from "../../../kinds/machinery/validation.test_support.ts";
import { survivalSummary } from "../../../wherry_api/cluster/survival.ts";
import { judgeDomains } from "./domain_gaps.ts";
import { clusterGaps } from "./survival.ts";

const node = (number: number, conditions: object[] = []) =>
  storedObject(nodeKind, {
    metadata: { name: `n${number}` },
    status: {
      conditions,
      addresses: [`10.0.0.${number}`, `192.0.2.${number}`, `2001:db8::${number}`].map((address) => ({
        type: "ExternalIP",
        address,
      })),
    },
  });
const nodes = [node(1), node(2)];

test.each<[string, string[], "survives" | "gap" | "condition"]>([
  ["one server", ["192.0.2.1"], "gap"],
  ["several addresses of one server", ["192.0.2.1", "10.0.0.1", "2001:db8::1"], "gap"],
  ["a second server only by IPv6", ["192.0.2.1", "2001:db8::2"], "gap"],
  ["one server by IPv6", ["2001:db8::1"], "gap"],
  ["two servers by IPv6", ["2001:db8::1", "2001:db8::2"], "survives"],
  ["two servers", ["192.0.2.1", "192.0.2.2"], "survives"],
  ["the floating address", ["192.0.2.10"], "survives"],
  ["an unknown address", ["203.0.113.9"], "condition"],
  ["a server and an unknown address", ["192.0.2.1", "203.0.113.9"], "condition"],
  ["nothing", [], "condition"],
])("a domain whose DNS names %s", (_, addresses, expected) => {
  const records = new Map([["a.example", addresses]]);
  const { gaps, conditions } = judgeDomains(["a.example"], { nodes, floatingAddress: "192.0.2.10", records });
  expect([gaps.length, conditions.length]).toEqual([Number(expected === "gap"), Number(expected === "condition")]);
});

test("two servers need a witness, and a node's network problem affects every app", () => {
  const members = ["n1", "n2"].map((name) => ({ name, connected: true }));
  const broken = node(2, [{ type: "NetworkProblem", status: "True" }]);
  expect(clusterGaps({ members, tolerates: 0 }, [node(1), broken])).toMatchObject([
    { part: "quorum", remedy: "wherry token create --role witness" },
    { part: "network", problem: expect.stringContaining("n2") },
  ]);
});

test.each<[boolean[], string]>([
  [[true, true], "all 2 apps survive the loss of any one server"],
  [[true, false], "1 of 2 apps survives the loss of any one server"],
  [[false, false], "the 2 apps may not survive the loss of a server"],
])("the summary of %j", (verdicts, summary) => {
  const apps = verdicts.map((survives, at) => ({ namespace: "a", name: `a${at}`, survives, gaps: [], conditions: [] }));
  expect(survivalSummary(apps)).toBe(summary);
});

test.each([
  [2, "if each domain leads to a server that is up"],
  [1, "if x and y"],
  [undefined, "if x and y"],
])("two conditions, of which %p are about domains", (domainConditions, ending) => {
  const app = { namespace: "a", name: "a", survives: true, gaps: [], conditions: ["x", "y"], domainConditions };
  expect(survivalSummary([app])).toEndWith(ending);
});
