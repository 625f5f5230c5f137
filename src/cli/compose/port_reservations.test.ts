import { expect, test } from "bun:test";
import { portsNeededBy } from "./port_reservations.ts";

const service = (type: string) => ({ kind: "Service", spec: { type, ports: [{ port: 53, protocol: "UDP" }] } });

test.each([
  ["a domain", { kind: "Ingress" }, ["80/TCP", "443/TCP"]],
  ["a published port", service("LoadBalancer"), ["53/UDP"]],
  ["an unpublished port", service("ClusterIP"), []],
])("the host ports that %s needs", (_, object, ports) => {
  expect(portsNeededBy({ object })).toEqual(ports);
});
