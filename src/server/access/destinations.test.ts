import { expect, test } from "bun:test";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { namespaceAccess, networkAccess, publishedPortAccess } from "../../wherry_api/access/limits.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { type Closed, Destinations } from "./destinations.ts";

const object = <T>(namespace: string, name: string, spec: object, status: object = {}, project = namespace) => {
  const labels = {
    ...(project && { [composeProjectLabel]: project }),
    [`shared-network.compose.wherry.io/${namespace}`]: "true",
    name,
  };
  return { metadata: { namespace, name, labels }, spec, status } as unknown as Observed<T>;
};
const published = [{ port: 587 }, { port: 53, protocol: "UDP" }];
const objects = {
  pods: [
    object<Pod>("shop", "web", { containers: [] }, { podIP: "10.42.0.2" }),
    object<Pod>("mail", "relay", { containers: [{ ports: [{ hostPort: 26 }] }] }, { podIP: "10.42.0.3" }),
    object<Pod>("shop", "ended", { containers: [] }, { podIP: "10.42.0.3", phase: "Succeeded" }),
  ],
  services: [
    object<Service>("shop", "web", { clusterIP: "10.43.0.2" }),
    object<Service>("mail", "relay", { clusterIP: "10.43.0.3", selector: { name: "relay" } }),
    object<Service>(
      "mail",
      "relay-published",
      { type: "LoadBalancer", clusterIP: "10.43.0.4", ports: published, selector: { name: "relay" } },
      { loadBalancer: { ingress: [{ ip: "192.0.2.1" }] } },
    ),
    object<Service>("data", "db", { clusterIP: "None" }, {}, ""),
    object<Service>("default", "kubernetes", { clusterIP: "10.43.0.1" }, {}, ""),
  ],
  ingresses: ["shop", "mail", "data"].map((app) =>
    object<Ingress>(app, "web", { rules: [{ host: `${app}.example` }] }),
  ),
};
const allowing = (...allowed: string[]) =>
  new Destinations({ namespace: "shop", apps: ["shop"], allowed, clusterCidr: "10.42.0.0/16" }, objects);
const argumentsOf = (closed: readonly Closed[]) =>
  closed.map(({ command = "never" }) => command.replace(/^wherry access allow shop (--connect-to )?/, "")).join();
const opener = (connection: string, ...allowed: string[]) => {
  const [address = "", port = "", endpoint = address] = connection.split(" ");
  return argumentsOf(allowing(...allowed).ofConnection({ address, port, endpoint }));
};

test.each([
  ["198.51.100.1 587/TCP", ""],
  ["10.43.0.2 80/TCP 10.42.0.2", ""],
  ["10.43.0.1 443/TCP 192.0.2.1", ""],
  ["10.43.0.10 53/UDP 169.254.43.1", ""],
  ["192.0.2.1 443/TCP 169.254.43.1", ""],
  ["10.42.0.99 80/TCP", ""],
  ["10.42.0.3 25/TCP", "mail"],
  ["10.43.0.3 25/TCP 10.42.0.99", "mail"],
  ["10.43.0.4 587/TCP 10.42.0.3", "mail"],
  ["192.0.2.1 587/TCP 10.42.0.3", "mail:587"],
  ["192.0.2.1 587/TCP 10.42.0.99", "mail:587"],
  ["192.0.2.1 587/TCP 169.254.43.1", "mail:587"],
  ["192.0.2.1 53/UDP 10.42.0.3", "mail:53/udp"],
  ["192.0.2.1 26/TCP 10.42.0.3", "mail:26"],
  ["169.254.7.7 80/TCP", "never"],
])("the connection %s needs the allowance %p", (connection, expected) => {
  expect(opener(connection)).toBe(expected);
});

test("a published port opens only itself, and an app or its network opens all of its ports", () => {
  const connections = ["192.0.2.1 587/TCP 10.42.0.3", "192.0.2.1 26/TCP 10.42.0.3", "10.43.0.4 587/TCP 10.42.0.3"];
  const openers = (access: string) => connections.map((one) => opener(one, access));
  expect(openers(publishedPortAccess("mail", "587/TCP"))).toEqual(["", "mail:26", "mail"]);
  expect(openers(namespaceAccess("mail"))).toEqual(["", "", ""]);
  expect(openers(networkAccess("mail"))).toEqual(["", "", ""]);
});

test.each([
  ["relay.mail", undefined, "mail"],
  ["relay.mail.svc.cluster.local", "25", "mail"],
  ["10.43.0.3", undefined, "mail"],
  ["db-0.db.data.svc", undefined, "'connections to the namespace data'"],
  ["mail.example", "587", "mail:587"],
  ["mail.example", undefined, "mail:587,mail:53/udp,mail:26"],
  ["192.0.2.1", "587", "mail:587"],
  ["host.docker.internal", "587", "mail:587"],
  ...["web.shop", "shop.example", "data.example", "kubernetes.default.svc", "relay.mail.example", "192.0.2.1"].map(
    (host): [string, undefined, string] => [host, undefined, ""],
  ),
])("a variable with the host %s and the port %p needs the allowance %p", (host, port, expected) => {
  const destinations = allowing();
  const closed = [
    ...destinations.ofInternalHost(host, "cluster.local"),
    ...destinations.ofDomain(host, port),
    ...destinations.ofServerPort(host, port),
  ];
  expect(argumentsOf(closed)).toBe(expected);
});
