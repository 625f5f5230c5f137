import { afterEach, expect, test } from "bun:test";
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

const fixture = new RelayFixture();
afterEach(() => fixture.close());

const network: HostNetwork = {
  supportsKernelForwarding: async () => true,
  prepare: async () => {},
  apply: async () => {},
  restore: async () => [],
  remove: async () => {},
};

test("a new proxy takes over from the saved state, and withdrawing reaches the retired one", async () => {
  await fixture.startRelay();
  const directory = new ProxyDirectory(join(fixture.directory, "proxy"));
  fixture.addCleanup(() => directory.removeTlsKeys());
  const startProxy = async () => {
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
  };
  const port = await fixture.publishedPort(echo);
  const state = proxyState({ publicRelay: fixture.relayState({ address, ports: [port] }) });
  const old = await startProxy();
  await old.control.request({ type: "apply", state });
  await fixture.untilOpen(port.port);
  const { status } = await old.control.request({ type: "status" });
  expect(status?.publicRelay).toEqual({ isConnected: true, closedPorts: [] });
  const open = fixture.connect(port.port);
  expect(await open.echoes("before")).toBe(true);

  await old.control.request({ type: "retire" });
  await old.control.closed;
  expect(await fixture.https(tokenHost)).toStartWith("HTTP/1.1 200");
  const successor = await startProxy();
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
