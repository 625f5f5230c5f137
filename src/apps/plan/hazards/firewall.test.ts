import { expect, test } from "bun:test";
import { Cluster, service } from "../../check/cluster.test_support.ts";
import { observe } from "../../check/observe/observe.ts";
import { planDeploy } from "../deploy.ts";
import { rulesThatMissPods } from "./firewall.ts";

test.each([
  ["-d 172.16.0.0/12 -i eth0 -j DROP", true],
  ["-d 172.18.0.2/32 -p tcp -m tcp --dport 5432 -j REJECT --reject-with tcp-reset", true],
  ["-i eth0 -o br-+ -j DROP", true],
  ["! -s 198.51.100.0/24 -o docker0 -j DROP", true],
  ["! -o docker0 -j RETURN", true],
  ["-d 172.18.0.2/32 -j ACCEPT", false],
  ["-s 172.16.0.0/12 -j RETURN", false],
  ["-s 172.17.0.0/16 -d 192.168.1.0/24 -j DROP", false],
  ["-d 192.168.1.0/24 -i br-+ -j DROP", false],
  ["! -i docker0 -o docker0 -j DROP", true],
  ["-i eth0 -p tcp -m conntrack --ctorigdstport 5432 -j DROP", false],
])("whether the rule %s misses pods", (rule, missesPods) => {
  expect(rulesThatMissPods([rule], "10.42.0.0/24")).toEqual(missesPods ? [rule] : []);
});

test("a rule does not miss pods if it is repeated for their range, or includes it", () => {
  const rules = ["10.0.0.0/8", "172.16.0.0/12"].map((range) => `-d ${range} -p tcp -j deny`);
  expect(rulesThatMissPods(rules, "10.42.0.0/24")).toEqual([]);
  expect(rulesThatMissPods(rules, "172.28.0.0/24")).toEqual([]);
});

async function hazardsWith(rules: string[], ports: string, cluster = new Cluster()) {
  const bundle = await cluster.bundle({ services: service("db", `ports: ["${ports}"]`), node: "n1" });
  const observed = { ...(await observe(cluster.api, bundle)), hostFirewall: { rules, podCidr: "10.42.0.0/24" } };
  return planDeploy(observed, bundle).hazards.map(({ id }) => id);
}

const dropsBridges = "-i eth0 -o br-+ -j DROP";

test.each<[string, string[], boolean]>([
  ["8080:80", [dropsBridges], true],
  ["192.0.2.1:8080:80", [dropsBridges], true],
  ["127.0.0.1:8080:80", [dropsBridges], false],
  ["8080:80", [dropsBridges, "-i eth0 -o wherry0 -j DROP"], false],
  ["8080:80", [dropsBridges, "-p tcp -m conntrack --ctorigdstport 8080 -j DROP"], false],
  ["8080:80", [dropsBridges, "-p tcp -m conntrack --ctorigdstport 8081 -j DROP"], true],
  ["8080:80", ["-d 172.18.0.0/16 -p tcp -m multiport --dports 22,79:81 -j DROP"], true],
  ["8080:80", ["-d 172.18.0.0/16 -p tcp -m tcp ! --dport 443 -j DROP"], true],
  ["8080:80", ["-d 172.18.0.0/16 -p tcp -m tcp --dport 5432 -j DROP"], false],
  ["8080:80", ["-d 172.18.0.0/16 -p udp -j DROP"], false],
  ["8080:80", ["-i eth0 ! -s 192.0.2.2/32 -j DROP"], false],
])("whether publishing %s under the rules %j is a hazard", async (ports, rules, isHazard) => {
  expect(await hazardsWith(rules, ports)).toEqual(isHazard ? ["restriction:firewall:8080/tcp"] : []);
});

test("a port that is already published is no hazard", async () => {
  const cluster = new Cluster();
  await cluster.deploy({ services: service("db", 'ports: ["8080:80"]'), node: "n1" });
  expect(await hazardsWith([dropsBridges], "8080:80", cluster)).toEqual([]);
});
