import { expect, test } from "bun:test";
import { bridgesInDockerChains, hasOwnerRuleFrom, ownerRules, planForwardRules } from "./forward_rules.ts";

const own = (match: string) => `${match} -m comment --comment "wherry pods" -j ACCEPT`;
const internal = own("-d internal");
const first = own("-i first");
const second = own("-o second");
const old = own("-o old");
const proxy = "-m connmark -m comment --comment wherry-proxy -j ACCEPT";
const jump = "-j DOCKER-USER";
const docker = "-o docker0 -j DOCKER";
const drop = "-i eth0 -j DROP";
const reject = "-j REJECT";
const wanted = { comment: "wherry pods", beforeOwner: [internal], afterOwner: [first, second] };

type Chains = Record<string, string[]>;
const dumpOf = (chains: Chains, policy = "ACCEPT") =>
  [
    `:FORWARD ${policy} [0:0]`,
    ...Object.entries(chains).flatMap(([chain, rules]) => rules.map((rule) => `-A ${chain} ${rule}`)),
  ].join("\n");

function applied(chains: Chains, commands: readonly string[]): Chains {
  const result = structuredClone(chains);
  for (const command of commands) {
    const [, chain = "", number, rule = ""] = /^-[ID] (\S+) (?:(\d+) )?(.*)/.exec(command) ?? [];
    const rules = result[chain] ?? [];
    if (number === undefined) rules.splice(rules.indexOf(rule), 1);
    else rules.splice(Number(number) - 1, 0, rule);
  }
  return result;
}

// biome-ignore format: a table
test.each<[string, string, string[], string[], string[], string[]]>([
  ["nothing blocks forwarding", "ACCEPT", [proxy], [], [proxy], []],
  ["only the policy blocks", "DROP", [], [], [first, second], []],
  ["firewalld has removed Docker's jump", "ACCEPT", [reject], [drop], [first, second, reject], [drop]],
  ["Docker's defaults", "DROP", [jump, docker], ["-j RETURN"], [jump, first, second, docker], [internal, "-j RETURN"]],
  ["an earlier release accepted above the owner's rule", "DROP", [jump, reject], [first, second, old, drop], [jump, first, second, reject], [internal, drop]],
  ["the owner has inserted a rule at the top", "DROP", [jump, first, second], [drop, internal], [jump, first, second], [internal, drop]],
  ["the rules are above the jump", "DROP", [first, proxy, second, jump], [drop], [proxy, jump, first, second], [internal, drop]],
  ["Docker has added a network", "DROP", [jump, docker, first, second], [internal], [jump, first, second, docker], [internal]],
  ["another firewall comes first, and the owner has no rules", "DROP", [reject, jump], ["-j RETURN"], [first, second, reject, jump], ["-j RETURN"]],
  ["another firewall comes first, and the owner has rules", "DROP", ["-j vpn", jump], [drop], [internal, "-j vpn", jump, first, second], [drop]],
])("the rules get their place, and stay there, if %s", (_, policy, forward, user, wantedForward, wantedUser) => {
  const before = { FORWARD: forward, "DOCKER-USER": user };
  const after = applied(before, planForwardRules(dumpOf(before, policy), wanted).commands);
  expect(after).toEqual({ FORWARD: wantedForward, "DOCKER-USER": wantedUser });
  expect(planForwardRules(dumpOf(after, policy), wanted)).toEqual({ commands: [], addsRules: false });
});

// biome-ignore format: a table
test.each<[string[], string[], string[]]>([
  [[first, second, drop], [], [drop, first, second]],
  [[drop, reject], [], [drop, first, second, reject]],
  [[drop, jump, docker], [], [drop, jump, docker, first, second]],
  [[reject, jump], [drop], [reject, jump, first, second]],
])("rules that come last override only a final rule in %j", (forward, user, wantedForward) => {
  const plan = (chains: Chains) => planForwardRules(dumpOf(chains), { ...wanted, comesLast: true }).commands;
  const before = { FORWARD: forward, "DOCKER-USER": user };
  const after = applied(before, plan(before));
  expect([after, plan(after)]).toEqual([{ ...before, FORWARD: wantedForward }, []]);
});

test.each<[string[], string, boolean]>([
  [[jump], "-d 2001:db8::/32 -i wherry0 -j DROP", true],
  [[jump], "-i wherry0 -j RETURN", true],
  [[], "-i wherry0 -j DROP", false],
  [[jump], "! -i wherry0 -j DROP", false],
  [[jump], drop, false],
])("whether the owner has a rule for pods, with %j and %s", (forward, rule, expected) => {
  expect(hasOwnerRuleFrom("wherry0", dumpOf({ FORWARD: forward, "DOCKER-USER": [rule] }))).toBe(expected);
});

test("moving a rule does not count as adding one", () => {
  const addsRules = (...rules: string[]) =>
    planForwardRules(dumpOf({ FORWARD: rules, "DOCKER-USER": [internal] }), wanted).addsRules;
  expect([addsRules(jump, docker, first, second), addsRules(jump, first)]).toEqual([false, true]);
});

test("finds Docker's bridges in the chains of Docker 20.10 and 28, but not in the owner's rules", () => {
  const chains = {
    FORWARD: ["-o virbr0 -j ACCEPT"],
    "DOCKER-USER": ["-o br-lan -j ACCEPT"],
    "DOCKER-ISOLATION-STAGE-1": [
      "-i docker0 ! -o docker0 -j DOCKER-ISOLATION-STAGE-2",
      "! -s 172.19.0.0/16 -o br-1 -j DROP",
    ],
    "DOCKER-BRIDGE": ["-o mailcow -j DOCKER"],
  };
  expect(bridgesInDockerChains(dumpOf(chains))).toEqual(["br-1", "docker0", "mailcow"]);
});

test("the owner's rules include those of the chains that DOCKER-USER jumps to", () => {
  const dump = ["-A DOCKER-USER -j mine", "-A DOCKER-USER -j RETURN", `-A mine ${drop}`, `-A other ${reject}`];
  expect(ownerRules(dump.join("\n"))).toEqual(["-j mine", drop]);
});
