import { expect, test } from "bun:test";
import type { LiveObject } from "../../apps/model/objects/manifest.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { dnsAliasesAnnotation, networksAnnotation } from "../../kinds/core/service/annotations.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { namespaceAccess, networkAccess, publishedPortAccess } from "../../wherry_api/access/limits.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { namedByVariables } from "./closings.ts";
import { type Closed, Destinations } from "./destinations.ts";

const object = <T>(namespace: string, name: string, spec: object, status: object = {}, project = namespace) => {
  const labels = {
    ...(project && { [composeProjectLabel]: project }),
    [`shared-network.compose.wherry.io/${namespace}`]: "true",
    name,
  };
  return { metadata: { namespace, name, labels }, spec, status } as unknown as Observed<T>;
};
const onNetwork = (namespace: string, name: string, clusterIP: string, network: string, aliases = "") => {
  const service = object<Service>(namespace, name, { clusterIP, selector: { name } });
  const annotations = { [networksAnnotation]: network, [dnsAliasesAnnotation]: aliases };
  return { ...service, metadata: { ...service.metadata, annotations } };
};
const published = [{ port: 587 }, { port: 53, protocol: "UDP" }];
const objects = {
  pods: [
    object<Pod>("shop", "web", { containers: [] }, { podIP: "10.42.0.2" }),
    object<Pod>("mail", "relay", { containers: [{ ports: [{ hostPort: 26 }] }] }, { podIP: "10.42.0.3" }),
    object<Pod>("shop", "ended", { containers: [] }, { podIP: "10.42.0.3", phase: "Succeeded" }),
  ],
  services: [
    onNetwork("shop", "web", "10.43.0.2", "shop_default"),
    onNetwork("mail", "relay", "10.43.0.3", "shared:shop_default", "smtp,web,smtp.example"),
    onNetwork("mail", "queue", "10.43.0.5", "mail_default"),
    object<Service>("shop", "outbox", { type: "ExternalName", externalName: "queue.mail.svc.cluster.local" }),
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
  ["169.254.7.7 80/TCP", "--link-local"],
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

const openerOfVariables = (containers: readonly string[], dnsConfig = {}) => {
  const envOf = (values: string) => values.split(" ").map((value, at) => ({ name: `V${at}`, value }));
  const spec = { dnsConfig, containers: containers.map((values) => ({ name: "main", env: envOf(values) })) };
  const pod = {
    kind: { kind: "Pod" },
    namespace: "shop",
    object: { apiVersion: "v1", kind: "Pod", spec },
  } as unknown as LiveObject;
  return argumentsOf(namedByVariables(allowing(), [pod], "cluster.local"));
};

test.each([
  ...["relay.mail", "relay.mail.svc.cluster.local:25", "10.43.0.3", "smtp.mail.svc"].map((one) => [one, "mail"]),
  ...["relay", "smtp://user@relay:25", "SMTP", "outbox"].map((one) => [one, "mail"]),
  ["db-0.db.data.svc", "'connections to the namespace data'"],
  ["mail.example:587", "mail:587"],
  ["mail.example", "mail:587,mail:53/udp,mail:26"],
  ...["192.0.2.1", "host.docker.internal"].flatMap((host) => [
    [`${host}:587`, "mail:587"],
    [`${host} 587`, "mail:587"],
    [`${host}:5432 587`, ""],
    [`${host} 5432`, ""],
  ]),
  ["host.docker.internal 26", "mail:26"],
  ...["web.shop", "shop.example", "data.example", "kubernetes.default.svc", "relay.mail.example"].map((one) => [
    one,
    "",
  ]),
  ...["web", "queue", "smtp://relay:secret@web", "smtp.example", "198.51.100.1 587"].map((one) => [one, ""]),
])("a container with the variables %s needs the allowance %p", (values = "", expected = "") => {
  expect(openerOfVariables([values])).toBe(expected);
});

test("a name counts with the pod's search domains, and a port only in the host's container", () => {
  expect(openerOfVariables(["queue"], { searches: ["mail.svc.cluster.local"] })).toBe("mail");
  expect(openerOfVariables(["host.docker.internal", "587"])).toBe("");
});
