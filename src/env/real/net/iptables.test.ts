import { expect, test } from "bun:test";
import { chainForAcceptRules } from "./iptables.ts";

const iptablesSaveOutput = (policy: string, ...rules: string[]) =>
  [`:FORWARD ${policy} [0:0]`, ":DOCKER-USER - [0:0]", ...rules.map((rule) => `-A FORWARD ${rule}`), "COMMIT"].join(
    "\n",
  );

test("chainForAcceptRules returns a chain only if other rules or the policy may block forwarding", () => {
  expect(chainForAcceptRules("")).toBeUndefined();
  expect(chainForAcceptRules(iptablesSaveOutput("ACCEPT"))).toBeUndefined();
  expect(chainForAcceptRules(iptablesSaveOutput("DROP"))).toBe("FORWARD");
  // Docker's rules.
  expect(chainForAcceptRules(iptablesSaveOutput("ACCEPT", "-j DOCKER-USER", "-o docker0 -j DOCKER"))).toBe(
    "DOCKER-USER",
  );
  // firewalld's iptables backend, which flushes the chain and ends it with REJECT.
  expect(
    chainForAcceptRules(
      iptablesSaveOutput("ACCEPT", "-i lo -j ACCEPT", "-j REJECT --reject-with icmp-host-prohibited"),
    ),
  ).toBe("FORWARD");
  // Wherry's own rules are ignored.
  expect(
    chainForAcceptRules(iptablesSaveOutput("ACCEPT", '-i wherry0 -m comment --comment "wherry pods" -j ACCEPT')),
  ).toBeUndefined();
  const proxyRule = "-m connmark --mark 0x8000/0x8000 -m comment --comment wherry-proxy -j ACCEPT";
  expect(chainForAcceptRules(iptablesSaveOutput("DROP", proxyRule, "-j DOCKER-USER"))).toBe("DOCKER-USER");
});
