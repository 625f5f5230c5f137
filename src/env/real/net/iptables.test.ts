import { expect, test } from "bun:test";
import { blockingForwardChain } from "./iptables.ts";

const iptablesSaveOutput = (policy: string, ...rules: string[]) =>
  [`:FORWARD ${policy} [0:0]`, ":DOCKER-USER - [0:0]", ...rules.map((rule) => `-A FORWARD ${rule}`), "COMMIT"].join(
    "\n",
  );

test("blockingForwardChain returns the chain in which to insert ACCEPT rules", () => {
  expect(blockingForwardChain("")).toBeUndefined();
  expect(blockingForwardChain(iptablesSaveOutput("ACCEPT"))).toBeUndefined();
  expect(blockingForwardChain(iptablesSaveOutput("DROP"))).toBe("FORWARD");
  // Docker's rules.
  expect(blockingForwardChain(iptablesSaveOutput("ACCEPT", "-j DOCKER-USER", "-o docker0 -j DOCKER"))).toBe(
    "DOCKER-USER",
  );
  // firewalld's iptables backend, which flushes the chain and ends it with REJECT.
  expect(
    blockingForwardChain(
      iptablesSaveOutput("ACCEPT", "-i lo -j ACCEPT", "-j REJECT --reject-with icmp-host-prohibited"),
    ),
  ).toBe("FORWARD");
  // Wherry's own rules are ignored.
  expect(
    blockingForwardChain(iptablesSaveOutput("ACCEPT", '-i wherry0 -m comment --comment "wherry pods" -j ACCEPT')),
  ).toBeUndefined();
  const proxyRule = "-m connmark --mark 0x8000/0x8000 -m comment --comment wherry-proxy -j ACCEPT";
  expect(blockingForwardChain(iptablesSaveOutput("DROP", proxyRule, "-j DOCKER-USER"))).toBe("DOCKER-USER");
});
