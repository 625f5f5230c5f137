import { expect, test } from "bun:test";
import { keptPortProblem } from "../ingress/http_state.ts";
import { portAdvice, unavailablePortsAnnotation } from "../ingress/node_condition.ts";
import { stored } from "../ingress/objects.test_support.ts";
import type { Node } from "../kinds/core/node.ts";
import { hostReportAnnotations } from "../wherry_api/node/host_report.ts";
import { weightedEndpoints, withUnavailablePorts } from "./gateway_ports.ts";

const rejectEndpoint = { address: "rejected", port: 9 };
const backend = (weight: number, ...addresses: string[]) => ({
  weight,
  endpoints: addresses.map((address) => ({ address, port: 1 })),
});
const countsByAddress = (...backends: ReturnType<typeof backend>[]) =>
  Object.fromEntries(
    [...Map.groupBy(weightedEndpoints(backends, rejectEndpoint), ({ address }) => address)].map(([address, all]) => [
      address,
      all.length,
    ]),
  );

test("repeats endpoints in proportion to their backend's weight", () => {
  expect(countsByAddress(backend(70, "a"), backend(30, "b"))).toEqual({ a: 7, b: 3 });
  expect(countsByAddress(backend(1, "a", "b"), backend(1, "c"))).toEqual({ a: 1, b: 1, c: 2 });
  expect(countsByAddress(backend(4, "a"), backend(1))).toEqual({ a: 4, rejected: 1 });
  expect(countsByAddress(backend(1_000_000, "a"), backend(1, "b"))).toEqual({ a: 100, b: 1 });
  expect([countsByAddress(), countsByAddress(backend(1), backend(2))]).toEqual([{}, {}]);
});

test("marks the ports of Wherry servers and host processes as unavailable", () => {
  // The node's condition reports conflicts on ports 22, 80 and 8080. Port 8080 is free again, according to the host
  // ports in the node's annotations.
  const ports = [22, 80, 8080].map((port) => [port, `port ${port} is in use by x (process 1)`]);
  const message = ports.map(([, problem]) => problem).join("; ") + portAdvice;
  const node = stored<Node>({
    metadata: {
      name: "a",
      annotations: {
        ...hostReportAnnotations({ ports: ["22/TCP", "80/TCP", "9000/TCP"], networks: [] }),
        [unavailablePortsAnnotation]: JSON.stringify({ message, ports }),
      },
    },
    status: { conditions: [{ type: "IngressReady", status: "True", reason: "PortTaken", message }] },
  });
  const listeners = [22, 80, 6443, 7443, 8080, 9000].map((port) => ({ port, tls: false, hosts: [] }));
  const servers = { serverPorts: [6443], reservedPorts: new Set(["7443/TCP"]) };
  const markedListeners = withUnavailablePorts({ listeners, certificates: [] }, node, servers).listeners;
  expect(markedListeners.flatMap(({ unavailable }) => unavailable ?? [])).toEqual([
    keptPortProblem(22),
    keptPortProblem(80),
    "port 6443 is in use by the Wherry server",
    "port 7443 is in use by the Wherry server",
  ]);
});
