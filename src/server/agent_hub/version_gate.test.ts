import { expect, test } from "bun:test";
import { silentLog } from "../../api/registry/cluster.test_support.ts";
import { NodeRpcServer } from "../../cluster/rpc/handlers.ts";
import { upgradeOperation } from "../../cluster/upgrade/node_protocol.ts";
import { oldestPeerRelease } from "../../lib/peers/oldest_peer.ts";
import { Tunnel } from "../../protocols/tunnel/tunnel.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { connectionPair } from "../../sim/devices/raw_connection.ts";
import { HttpStreamHeader, serveHttpStream } from "../tunnel/http_stream.ts";
import { serveOperation } from "../tunnel/operation_stream.ts";
import { VersionGate } from "./version_gate.ts";

/** Connects an agent that sends no version. It answers once `start` has been called. */
function connect(clock: VirtualClock) {
  const [agentEnd, serverEnd] = connectionPair(clock);
  const handlers = new NodeRpcServer("a1", clock, new AbortController().signal);
  new Tunnel({
    connection: agentEnd,
    clock,
    isDialer: true,
    serve: (header, stream) =>
      serveHttpStream(HttpStreamHeader.parse(header), stream, "http://agent", (call) => serveOperation(handlers, call)),
  });
  const tunnel = new Tunnel({ connection: serverEnd, clock, isDialer: false, serve: async () => {} });
  let isOpen = true;
  void tunnel.closed.then(() => {
    isOpen = false;
  });
  const start = (version: string) => {
    handlers.handle(upgradeOperation, async () => ({ version, isReady: true, architecture: "amd64" }));
    handlers.start();
  };
  return { tunnel, start, isOpen: () => isOpen };
}

test("an agent is refused while its process reports an older release, and accepted once it is upgraded", async () => {
  const clock = new VirtualClock();
  const gate = new VersionGate({ clock, log: silentLog });
  const old = connect(clock);
  old.start("0.5.0");
  expect(await clock.complete(gate.check("a1", old.tunnel), 60_000)).toBe(false);
  expect(gate.refusedVersionOf("a1")).toBe("0.5.0");
  expect(() => gate.admit("a1", undefined)).toThrow("restart them together");
  gate.admit("a2", undefined);

  await clock.advance(10_000);
  expect(old.isOpen()).toBe(false);
  gate.admit("a1", undefined);
  const upgraded = connect(clock);
  upgraded.start(oldestPeerRelease);
  expect(await clock.complete(gate.check("a1", upgraded.tunnel), 60_000)).toBe(true);
  expect(gate.refusedVersionOf("a1")).toBeUndefined();
});

test("an agent whose release is unknown is accepted until it reports an older one", async () => {
  const clock = new VirtualClock();
  const gate = new VersionGate({ clock, log: silentLog });
  const agent = connect(clock);
  expect(await clock.complete(gate.check("a1", agent.tunnel), 60_000)).toBe(true);
  await clock.advance(10_000);
  expect(agent.isOpen()).toBe(true);
  agent.start("0.4.0");
  await clock.advance(5000);
  expect(agent.isOpen()).toBe(false);

  gate.admit("a1", "9.0.0");
  expect(gate.refusedVersionOf("a1")).toBeUndefined();
  expect(() => gate.admit("a1", "0.5.0")).toThrow("too old");
});
