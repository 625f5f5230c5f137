import { expect, test } from "bun:test";
import { firewallGaps, rulesThatMissPods } from "./firewall_notes.ts";

const service = (type: string) => ({ kind: "Service", spec: { type, ports: [{ port: 5432 }] } });

test.each([
  ["a published port on the only node", [service("LoadBalancer")], [], []],
  [
    "a published port in a larger cluster",
    [service("LoadBalancer")],
    ["b", "c"],
    ["(b, c), which also publish port 5432"],
  ],
  ["an unpublished port", [service("ClusterIP")], ["b"], []],
  ["a domain", [{ kind: "Ingress" }], [], ["domains"]],
])("what DOCKER-USER leaves open for %s", (_, objects, otherNodes, gaps) => {
  expect(firewallGaps(objects, otherNodes)).toEqual(gaps.map((text) => expect.stringContaining(text)));
});

test.each([
  ["-d 172.16.0.0/12 -i eth0 -j DROP", true],
  ["-d 172.18.0.2/32 -p tcp -m tcp --dport 5432 -j REJECT --reject-with tcp-reset", true],
  ["-i eth0 -o br-+ -j DROP", true],
  ["! -s 198.51.100.0/24 -o docker0 -j DROP", true],
  ["! -o docker0 -j RETURN", true],
  ["-d 172.18.0.2/32 -j ACCEPT", false],
  ["-s 172.16.0.0/12 -j RETURN", false],
  ["-i eth0 -p tcp -m conntrack --ctorigdstport 5432 -j DROP", false],
])("whether the rule %s misses pods", (rule, missesPods) => {
  expect(rulesThatMissPods([rule], "10.42.0.0/24")).toEqual(missesPods ? [rule] : []);
});

test("a rule does not miss pods if it is repeated for their range, or includes it", () => {
  const rules = ["10.0.0.0/8", "172.16.0.0/12"].map((range) => `-d ${range} -p tcp -j deny`);
  expect(rulesThatMissPods(rules, "10.42.0.0/24")).toEqual([]);
  expect(rulesThatMissPods(rules, "172.28.0.0/24")).toEqual([]);
});
