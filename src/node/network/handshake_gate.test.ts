import { expect, test } from "bun:test";
import { sleep } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { nodeAt } from "../../wherry_api/node/node.test_support.ts";
import { HandshakeGate } from "./handshake_gate.ts";
import type { NodeRoute } from "./pod_network_link.ts";

const ignore = () => {};
const log: Log = { debug: ignore, info: ignore, warn: ignore, error: ignore, with: () => log };

function startGate(isPending: boolean) {
  const clock = new VirtualClock();
  const keys = new Set<string>();
  const calls: string[] = [];
  const nodes = [
    nodeAt(1, "11.0.0.1"),
    nodeAt(2, "11.0.0.2"),
    nodeAt(3, "11.0.0.3", {}, { isReady: false }),
    nodeAt(4, "192.168.1.4"),
  ];
  const routes = [1, 2, 3, 4].map(
    (index): NodeRoute => ({
      nodeName: `n${index}`,
      podCidr: `10.42.${index}.0/24`,
      via: `11.0.0.${index}`,
      mode: index === 4 ? "vxlan" : "wireguard",
      isPublicPair: index !== 4,
      publicKey: `key${index}`,
    }),
  );
  const gate = new HandshakeGate({
    podNetwork: { checkPaths: async () => [], handshakenPeers: async () => keys },
    clock,
    log,
    publicJoin: { isPending, markEstablished: async () => void calls.push("established") },
    onProblemChanged: ignore,
    onOverdue: () => calls.push("overdue"),
  });
  const { signal } = new AbortController();
  void gate.run(
    () => nodes,
    () => routes,
    signal,
  );
  const pass = async (ms: number) => {
    let isOver = false;
    void sleep(clock, ms).then(() => {
      isOver = true;
    });
    await clock.runUntil(() => isOver, ms + 1000, "the time to pass");
  };
  return { gate, keys, nodes, calls, pass };
}

test("a new node waits for a handshake with every Ready public node, and says what WireGuard needs", async () => {
  const { gate, keys, calls, pass } = startGate(true);
  expect(gate.problem).toBeDefined();
  keys.add("key1");
  await pass(40_000);
  expect(gate.problem).toMatch(/with n2 \(11.0.0.2\) has.*wireguard-tools.*UDP port 51820.*--pod-network vxlan/);
  expect(calls).toEqual(["overdue"]);
  keys.add("key2");
  await pass(2000);
  expect(gate.problem).toBeUndefined();
  expect(calls).toEqual(["overdue", "established"]);
});

test("a new node still needs one handshake while no public node is Ready", async () => {
  const { gate, keys, nodes, calls, pass } = startGate(true);
  nodes.splice(0, 2, nodeAt(1, "11.0.0.1", {}, { isReady: false }), nodeAt(2, "11.0.0.2", {}, { isReady: false }));
  await pass(5000);
  expect(gate.problem).toContain("no WireGuard handshake");
  expect(calls).toEqual([]);
  keys.add("key2");
  await pass(2000);
  expect(calls).toEqual(["established"]);
});

test("a node that has had its handshake does not wait again after a restart", async () => {
  const { gate, calls, pass } = startGate(false);
  await pass(40_000);
  expect(gate.problem).toBeUndefined();
  expect(calls).toEqual([]);
});
