import { expect, test } from "bun:test";
import { wherry } from "../cluster.test_support.ts";
import { portsNeededBy } from "./port_reservations.ts";

const service = (type: string) => ({ kind: "Service", spec: { type, ports: [{ port: 53, protocol: "UDP" }] } });

test.each([
  ["a domain", { kind: "Ingress" }, ["80/TCP", "443/TCP"]],
  ["a published port", service("LoadBalancer"), ["53/UDP"]],
  ["an unpublished port", service("ClusterIP"), []],
])("the host ports that %s needs", (_, object, ports) => {
  expect(portsNeededBy({ object })).toEqual(ports);
});

test.each([
  ["service web --host shop.example.com", true],
  ["deployment web --port 80 --host shop.example.com", true],
  ["service web --host other.example.com", false],
  ["service typo --host shop.example.com", false],
])("whether expose %s releases ports if the Ingress for shop.example.com exists", async (args, releases) => {
  const metadata = { name: "web", namespace: "default" };
  const template = { spec: { containers: [] } };
  const objects: Record<string, object> = {
    nodes: { metadata: {}, items: [{ metadata: { name: "n1" }, status: {} }] },
    "services/web": { kind: "Service", metadata, spec: { ports: [{ port: 80 }] } },
    "deployments/web": { kind: "Deployment", metadata, spec: { selector: { matchLabels: { app: "web" } }, template } },
    "ingresses/web": { kind: "Ingress", metadata, spec: { rules: [{ host: "shop.example.com" }] } },
  };
  const { requests } = await wherry(["expose", ...args.split(" ")], {
    runningNodeDataDir: "/var/lib/wherry",
    // Every creation fails, as in a repeated command.
    respond: ({ method, path }) =>
      method === "GET" ? Object.entries(objects).find(([key]) => path.split("?")[0]?.endsWith(key))?.[1] : undefined,
  });
  expect(requests.some(({ path }) => path.endsWith("/nodes/n1"))).toBe(releases);
});
