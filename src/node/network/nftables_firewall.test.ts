import { expect, test } from "bun:test";
import {
  type FirewallChain,
  firewallChains,
  hasRulesForPods,
  manualFixFor,
  planChainChange,
} from "./nftables_firewall.ts";

const config = { bridge: "wherry0", proxyAddress: "169.254.43.1", clusterCidr: "10.42.0.0/16", ipv6Ports: [] };
const missingAcceptRules = (chain: FirewallChain, listing: string, firewallConfig = config) =>
  planChainChange(chain, listing, firewallConfig).missing;
const inputChain = { family: "inet", table: "site", name: "in1", hook: "input" } as const;
const forwardChain = { ...inputChain, name: "through", hook: "forward" } as const;

test("firewallChains returns only the input and forward filter chains that belong to other software", () => {
  const chain = (name: string, type: string) => `\tchain ${name} {\n\t\t${type}\n\t}\n`;
  const tableListings = [
    `table inet site {\n${chain("in1", "type filter hook input priority filter; policy drop;")}${chain("extra", "")}`,
    `${chain("through", "type filter hook forward priority filter; policy accept;")}}\n`,
    `table ip filter {\n${chain("INPUT", "type filter hook input priority filter; policy drop;")}}\n`,
    `table ip mangle {\n${chain("FORWARD", "type filter hook forward priority mangle; policy accept;")}}\n`,
    `table inet firewalld_policy_drop {\n${chain("filter_input", "type filter hook input priority filter + 9; policy drop;")}}\n`,
    `table ip6 site {\n${chain("in1", "type filter hook input priority filter; policy drop;")}}\n`,
    `table ip wherry-proxy-10.43.0.0-16 {\n${chain("x", "type filter hook input priority filter; policy accept;")}}\n`,
    `table ip6 filter {\n${chain("INPUT", "type filter hook input priority filter; policy drop;")}}\n`,
    `table ip nat {\n${chain("pre", "type nat hook prerouting priority dstnat; policy accept;")}}\n`,
  ];
  expect(firewallChains(tableListings.join(""))).toEqual([inputChain, forwardChain, { ...inputChain, family: "ip6" }]);
});

test("a chain that could drop pod traffic gets the accept rules once", () => {
  const acceptPolicy = "type filter hook input priority filter; policy accept;\n";
  const dropPolicy = "type filter hook input priority filter; policy drop;\n";
  expect(missingAcceptRules(inputChain, acceptPolicy, config)).toEqual([]);
  const rules = missingAcceptRules(inputChain, dropPolicy, config);
  expect(rules).toEqual([
    'ip daddr 169.254.43.1 ct status dnat ct mark & 0x1000 == 0x0 accept comment "wherry pods"',
    'ct mark & 0x9000 == 0x8000 accept comment "wherry pods"',
  ]);
  expect(missingAcceptRules(inputChain, `${acceptPolicy}jump zones\n`, config)).toEqual(rules);
  expect(missingAcceptRules(inputChain, `${dropPolicy}${rules.join("\n")}`, config)).toEqual([]);
  // The rules are recognized although nft pads marks with zeroes in its listing.
  const paddedListing = `${dropPolicy}${rules.join("\n").replaceAll("0x8000", "0x00008000")}`;
  expect(missingAcceptRules(inputChain, paddedListing, config)).toEqual([]);
  // Earlier Wherry versions inserted only the first rule.
  expect(missingAcceptRules(inputChain, `${dropPolicy}${rules[0]}`, config)).toEqual(rules.slice(1));
  expect(missingAcceptRules(inputChain, `${dropPolicy}\t\tct status dnat accept\n`, config)).toEqual([]);
  expect(missingAcceptRules(forwardChain, dropPolicy, config)).toHaveLength(3);
});

test.each([
  ['iifname "uplink0" meta l4proto tcp ct original proto-dst { 8085, 9081 } drop', false],
  ["ip saddr 192.0.2.0/24 counter packets 0 bytes 0 reject", false],
  ['iifname "uplink0" jump mine', false],
  ['ct state invalid drop\n\t\tlog prefix "would drop "', false],
  ["reject with icmpx admin-prohibited", true],
  ['counter packets 0 bytes 0 log prefix "x" drop', true],
  ["jump closed", true],
  ["counter packets 0 bytes 0 goto zones", true],
  ["jump zones\n\t\ttcp dport 80 drop", true],
  ["jump blocklist", false],
  ["goto blocklist", false],
  ["jump lists", false],
  ['iifname "uplink0" jump closed', false],
  ['oifname "docker0" ct state established,related accept\n\t\ttcp dport 80 drop', false],
  ['oifname "docker0" tcp dport 443 accept\n\t\ttcp dport 80 drop', false],
  ['jump blocklist\n\t\tiifname "uplink0" tcp dport 7001 drop', false],
  ['iifname "uplink0" oifname "docker0" accept\n\t\tiifname "uplink0" drop', true],
  ['oifname { "br-*", "docker0" } counter packets 0 bytes 0 accept\n\t\tiifname "uplink0" drop', true],
])("a forward chain that accepts by default, with the rule %j, is opened for published ports: %p", (rule, isOpened) => {
  const listing = `\t\ttype filter hook forward priority -10; policy accept;\n\t\t${rule} # handle 2\n`;
  const chains = { blocklist: "tcp dport 7001 drop", closed: "drop", zones: "jump closed", lists: "jump blocklist" };
  const table = Object.entries(chains).map(([name, body]) => `\tchain ${name} {\n\t\t${body}\n\t}\n`);
  const { missing } = planChainChange(forwardChain, listing, config, `table inet t {\n${table.join("\n")}}\n`);
  const matches = missing.map((one) => one.replace(/ accept .*/, ""));
  expect(matches).toEqual(
    isOpened
      ? ['iifname "wherry0"', 'oifname "wherry0" ct mark & 0x1000 == 0x0', "ct mark & 0x9000 == 0x8000"]
      : ['iifname "wherry0"', 'oifname "wherry0" ct direction reply', 'oifname "wherry0" ct mark & 0x9000 == 0x0'],
  );
});

test("Wherry's outdated and duplicate rules are deleted, and other rules are kept", () => {
  const listing = [
    "type filter hook forward priority filter; policy drop;",
    'iifname "wherry0" accept comment "wherry pods" # handle 4',
    'oifname "wherry0" accept comment "wherry pods" # handle 5',
    'ct mark & 0x00008000 == 0x00008000 accept comment "wherry pods" # handle 6',
    'iifname "wherry0" accept comment "wherry pods" # handle 7',
    'oifname "wherry0" ct mark & 0x00001000 == 0x00000000 accept comment "wherry pods" # handle 8',
    'oifname "wherry0" accept # handle 9',
  ];
  expect(planChainChange(forwardChain, listing.join("\n"), config)).toEqual({
    missing: ['ct mark & 0x9000 == 0x8000 accept comment "wherry pods"'],
    outdatedHandles: ["5", "6", "7"],
  });
});

test("the administrator gets instructions for a chain that Wherry cannot change, and a manual fix is detected", () => {
  expect(manualFixFor({ ...forwardChain, table: "firewalld" }, [], config)).toContain("--add-source=10.42.0.0/16");
  expect(manualFixFor(inputChain, ["RULE"], config)).toEndWith("add to that chain, before any drop rule: RULE");
  expect(hasRulesForPods("ip saddr 10.42.0.0/16 accept", config)).toBe(true);
  expect(hasRulesForPods("ip saddr 192.0.2.0/24 accept", config)).toBe(false);
});
