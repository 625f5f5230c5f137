import { expect, test } from "bun:test";
import { Client } from "../../client/client.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { FakeApi } from "../../sim/fake_api.ts";
import { simulate } from "../../sim/simulation.ts";
import { hostReportOf } from "../../wherry_api/node/host_report.ts";
import { runHostReport } from "./host_report.ts";

test("the Node reports the host's reachable ports, and is updated only when they change", () =>
  simulate(1, async (sim) => {
    const { clock, log, signal } = sim;
    const api = new FakeApi(clock, sim.random.fork());
    const client = new Client(api);
    const listener = (port: number, address = "0.0.0.0", protocol = "TCP") => ({ port, address, protocol });
    let ports = [
      listener(80, "192.0.2.7"),
      listener(22),
      listener(22),
      listener(53, "0.0.0.0", "UDP"),
      listener(5432, "127.0.0.1"),
      listener(81, "10.0.0.1"),
    ];
    let runAbort = new AbortController();
    const start = () => {
      runAbort.abort();
      runAbort = new AbortController();
      const host = {
        listeningPorts: async () => ports,
        localNetworks: () => ["192.0.2.0/24"],
        localAddresses: () => ["192.0.2.7", "198.51.100.7"],
      };
      const stopSignal = AbortSignal.any([signal, runAbort.signal]);
      runHostReport({ client, clock, log, nodeName: "a", nodeIp: "192.0.2.7", ...host }, stopSignal);
    };
    start();
    await clock.advance(5000);
    await client.create(nodeKind, { metadata: { name: "a" } });
    await clock.advance(2000);
    const reportedPorts = async () => hostReportOf(await client.get(nodeKind, { name: "a" }))?.ports;
    expect(await reportedPorts()).toEqual(["22/TCP", "53/UDP", "80/TCP"]);
    expect(hostReportOf(await client.get(nodeKind, { name: "a" }))?.otherAddresses).toEqual(["198.51.100.7"]);
    const patchCount = () => api.calls.filter((call) => call.startsWith("patch")).length;
    const before = patchCount();
    await clock.advance(600_000);
    expect(patchCount()).toBe(before);
    // The ports close briefly, as during an upgrade of the SSH server.
    const usualPorts = ports;
    ports = [];
    await clock.advance(20_000);
    ports = usualPorts;
    await clock.advance(60_000);
    expect(patchCount()).toBe(before);
    // A user removes ports 22 and 80 from the report. Port 22 comes back because it still has a listener, but port 80
    // does not.
    ports = usualPorts.filter(({ port }) => port !== 80);
    const releasePatch = { metadata: { annotations: { "wherry.io/taken-ports": "53/UDP" } } };
    await client.patch(nodeKind, { name: "a" }, "application/merge-patch+json", releasePatch);
    await clock.advance(30_000);
    expect(await reportedPorts()).toEqual(["22/TCP", "53/UDP"]);
    ports = usualPorts;
    await clock.advance(30_000);
    // After a reboot, this process starts before the SSH server.
    ports = [];
    start();
    await clock.advance(200_000);
    expect(await reportedPorts()).toEqual(["22/TCP", "53/UDP", "80/TCP"]);
    await clock.advance(200_000);
    expect(await reportedPorts()).toEqual([]);
  }));
