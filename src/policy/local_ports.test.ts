import { expect, test } from "bun:test";
import type { Pod } from "../kinds/core/pod.ts";
import type { Service } from "../kinds/core/service.ts";
import type { Observed } from "../kinds/kind.ts";
import { withoutLocalPorts } from "./local_ports.ts";

const selector = { "compose.wherry.io/project": "shop", "app.kubernetes.io/name": "db" };
const members = { from: [{ podSelector: {} }] };
const admitting = (...ports: number[]) => ({ ports: ports.map((port) => ({ port, protocol: "TCP" })) });

function rulesAfter(localPorts: string, { name = "db-networks", namespace = "shop", hostIP = "127.0.0.1" } = {}) {
  const policy = {
    metadata: { name, namespace: "shop" },
    spec: { podSelector: { matchLabels: selector }, ingress: [members, admitting(5432, 8008)] },
  };
  const ports = [
    { port: 5432, targetPort: 5432 },
    { port: 80, targetPort: 8008 },
    { port: 81, targetPort: 8008 },
  ];
  const service = {
    metadata: { namespace, annotations: { "wherry.io/local-ports": localPorts } },
    spec: { selector, ports },
  };
  const containers = [{ ports: [{ containerPort: 5432, hostPort: 5433, hostIP }] }];
  const pod = { metadata: { labels: selector }, spec: { containers } };
  const services = [service as unknown as Observed<Service>];
  return withoutLocalPorts([policy], services, () => [pod as unknown as Observed<Pod>])[0]?.spec?.ingress;
}

test("a generated policy admits everyone only to the container ports that are still public", () => {
  expect(rulesAfter("5432/TCP")).toEqual([members, admitting(8008)]);
  expect(rulesAfter("5432, 80/tcp")).toEqual([members, admitting(8008)]);
  expect(rulesAfter("5432,80,81")).toEqual([members]);
});

test.each([{ name: "own" }, { namespace: "other" }, { hostIP: "10.0.0.5" }])(
  "with %j, it stays as it is",
  (options) => {
    expect(rulesAfter("5432/TCP", options)).toEqual([members, admitting(5432, 8008)]);
  },
);
