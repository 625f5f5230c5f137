import { afterEach, beforeEach, expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { realClock } from "../../../env/real/clock.ts";
import { realRandom } from "../../../env/real/random.ts";
import { proxyState } from "../../state.test_support.ts";
import { connectControl } from "../control/client.ts";
import { changeBetween } from "../control/state_change.ts";
import { ProxyDirectory } from "../directory.ts";
import { address, silentLog } from "../http/ingress_proxy.test_support.ts";
import { tokenHost } from "../http/probe.ts";
import type { HostNetwork } from "../nftables/host_network.ts";
import { runProxyProcess } from "../process.ts";
import { echo, fastClock, RelayFixture, until } from "./relay.test_support.ts";

let fixture: RelayFixture;
beforeEach(() => {
  fixture = new RelayFixture();
});
afterEach(() => fixture.close());

const network: HostNetwork = {
  supportsKernelForwarding: async () => true,
  prepare: async () => {},
  apply: async () => {},
  restore: async () => [],
  remove: async () => {},
};

async function startProxy(directory: ProxyDirectory) {
  const stop = new AbortController();
  const exited = runProxyProcess({
    directory: directory.path,
    version: "test",
    clock: fastClock,
    random: realRandom,
    log: silentLog,
    dnsServers: () => [],
    signal: stop.signal,
    network,
    relayPort: fixture.ports.https,
  });
  fixture.addCleanup(() => {
    stop.abort();
    return exited;
  });
  await until(() => existsSync(directory.socketPath));
  const control = await connectControl(directory.socketPath, realClock);
  fixture.addCleanup(() => control.close());
  return { control, exited };
}

test("a new proxy takes over from the saved state, and withdrawing reaches the retired one", async () => {
  await fixture.startRelay();
  const directory = new ProxyDirectory(join(fixture.directory, "proxy"));
  fixture.addCleanup(() => directory.removeTlsKeys());
  const port = await fixture.publishedPort(echo);
  const state = proxyState({ publicRelay: fixture.relayState({ address, ports: [port] }) });
  const old = await startProxy(directory);
  await old.control.request({ type: "apply", state });
  await fixture.untilOpen(port.port);
  const { status } = await old.control.request({ type: "status" });
  expect(status?.publicRelay).toEqual({ isConnected: true, closedPorts: [] });
  const open = fixture.connect(port.port);
  expect(await open.echoes("before")).toBe(true);

  await old.control.request({ type: "retire" });
  await old.control.closed;
  expect(await fixture.https(tokenHost)).toStartWith("HTTP/1.1 200");
  const successor = await startProxy(directory);
  // The old proxy stops taking visitors 5 s after its successor has started.
  const endMs = fastClock.monotonicMs() + 7000;
  while (fastClock.monotonicMs() < endMs) {
    expect(await fixture.https(tokenHost)).toStartWith("HTTP/1.1 200");
    await Bun.sleep(20);
  }
  expect(await open.echoes("after")).toBe(true);

  const withdrawn = proxyState({ generation: 2, publicRelay: fixture.relayState({ address }) });
  expect(changeBetween(state, withdrawn)).toBeUndefined();
  await successor.control.request({ type: "apply", state: withdrawn });
  await open.rest();
  await old.exited;
});

test("a proxy without heartbeats gets visitors only if no other server can", async () => {
  await fixture.startRelay();
  const directory = new ProxyDirectory(join(fixture.directory, "proxy"));
  fixture.addCleanup(() => directory.removeTlsKeys());
  const { control } = await startProxy(directory);
  const port = await fixture.publishedPort((socket) => socket.end("first"));
  await control.request({
    type: "apply",
    state: proxyState({ publicRelay: fixture.relayState({ address, ports: [port] }) }),
  });
  await fixture.untilOpen(port.port);
  const { target } = await fixture.publishedPort((socket) => socket.end("second"));
  const other = await fixture.connectServer({ server: "n2", ports: [{ ...port, target }] });
  const visitSeveral = async () => {
    const answers = await Promise.all(Array.from({ length: 6 }, () => fixture.connect(port.port).rest()));
    return [...new Set(answers)].sort().join();
  };

  await until(async () => (await visitSeveral()) === "second", 5000);
  await until(async () => {
    await control.request({ type: "heartbeat" });
    return (await visitSeveral()) === "first,second";
  });
  await until(async () => (await visitSeveral()) === "second");
  other.client.abort();
  await until(async () => (await visitSeveral()) === "first");
});
