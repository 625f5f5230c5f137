/** Generates two reference pages and the security model's tables from src/registry: `bun scripts/registry_docs.ts`. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Key, type Reach, registeredKeys, type Writer } from "../src/registry/keys.ts";
import { operations } from "../src/registry/operations.ts";
import { type Callers, type Route, routes } from "../src/registry/routes.ts";

export const referencePath = join(import.meta.dirname, "../docs/kubernetes/reference/annotations.md");
export const routesPath = join(import.meta.dirname, "../src/registry/ROUTES.md");
export const securityModelPath = join(import.meta.dirname, "../docs/security-model.md");

const writers: Readonly<Record<Writer, string>> = {
  editor: "A user with `edit` in the namespace",
  node: "A node, on its own Node, pods and volumes",
  admin: "A cluster administrator",
  root: "The owner of the host or the file",
};

const reaches: Readonly<Record<Reach, string>> = {
  object: "The object itself, with its pods or its data",
  namespace: "Other objects of the same namespace",
  shared: "A hostname or a port that is free or its own, or a shared Compose network",
  node: "One node",
  cluster: "The whole cluster",
};

const callers: Readonly<Record<Callers, string>> = {
  anyone: "Any client",
  "signed-in": "Any authenticated client, within its RBAC rights",
  users: "Users and ServiceAccounts, within their RBAC rights",
  "join-token": "Holders of a join token",
  agents: "Agents",
  nodes: "Agents, servers and administrators",
  peers: "Only servers",
  servers: "Servers and administrators",
  builders: "Administrators, and users with the role `deploy` for the app",
  admins: "Administrators",
};

const generated = "<!-- Generated from src/registry by `bun scripts/registry_docs.ts`. Do not edit. -->";
const code = (text: string) => `\`${text}\``;
const list = (names: readonly string[]) => [...new Set(names)].map(code).join(", ");

function table(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `| ${cells.join(" | ")} |`;
  return [line(titles), `|${"---|".repeat(titles.length)}`, ...rows.map(line)].join("\n");
}

const legend = (title: string, meanings: Readonly<Record<string, string>>) =>
  table([title, "Meaning"], Object.entries(meanings));

const keyTable = (type: Key["type"]) =>
  table(
    ["Key", "On", "Set by", "Reach", "Effect"],
    registeredKeys
      .filter((key) => key.type === type)
      .map(({ key, on, writer, reach, effect }) => [code(key), on.join(", "), writer, reach, effect]),
  );

const routeTable = (listener: Route["listener"], isStandard: boolean) =>
  table(
    ["Route", "Callers", "Requires", "Effect"],
    routes
      .filter((route) => route.listener === listener && route.isStandard === isStandard)
      .map(({ method, path, callers, requires, effect }) => [code(`${method} ${path}`), callers, requires, effect]),
  );

export function referencePage(): string {
  return `# Annotations and labels

${generated}

This page lists the keys that Wherry adds to the Kubernetes API, who can set them, and what they can affect. The
annotations of other ingress controllers are in [Ingress annotations](ingress-annotations.md). The
[security model](../../security-model.md) describes each identity, and [the routes](../../../src/registry/ROUTES.md) have
their own page.

"Set by" is the least privileged identity that can write a key. Wherry writes many of these keys itself: set only those
that a guide describes.

${legend("Set by", writers)}

${legend("Reach", reaches)}

## Annotations

${keyTable("annotation")}

## Labels

${keyTable("label")}

## Other names

${keyTable("name")}

## Container labels

${keyTable("container label")}
`;
}

export function routesPage(): string {
  return `# Routes

${generated}

"Callers" assumes the default roles. You can grant the permission under "Requires" to other users.

${legend("Callers", callers)}

## API port

${routeTable("api", false)}

The API port also serves the resources under \`/api\` and \`/apis\`, and these routes of Kubernetes:

${routeTable("api", true)}

## Kubelet

Each node serves these routes on its kubelet port. The API also serves them under \`/api/v1/nodes/NAME/proxy\`.

${routeTable("kubelet", false)}

The kubelet also serves these routes of Kubernetes:

${routeTable("kubelet", true)}

## Node operations

Operations run as root on one node. "admins" includes the servers.

${table(
  ["Operation", "Callers", "Effect"],
  operations.map(({ name, allowed, effect }) => [code(name), allowed, effect]),
)}
`;
}

const securityTables: Readonly<Record<string, () => string>> = {
  routes: () =>
    table(
      ["Callers", "Routes"],
      Object.entries(callers).map(([group, meaning]) => [
        meaning,
        list(
          routes
            .filter((route) => route.callers === group && (!route.isStandard || group === "anyone"))
            .map(({ method, path }) => `${method} ${path.replace("/wherry/v1/", "")}`),
        ),
      ]),
    ),
  keys: () =>
    table(
      ["Set by", "Can affect", "Annotations and labels"],
      Object.entries(writers).flatMap(([writer, who]) =>
        Object.entries(reaches).flatMap(([reach, what]) => {
          const found = registeredKeys.filter(
            (key) => key.writer === writer && key.reach === reach && ["annotation", "label"].includes(key.type),
          );
          return found.length === 0 ? [] : [[who, what, list(found.map(({ key }) => key))]];
        }),
      ),
    ),
};

/** Replaces the text between each `<!-- generated: NAME -->` and the next `<!-- end -->`. */
export function withSecurityTables(page: string): string {
  return Object.entries(securityTables).reduce((text, [name, generate]) => {
    const block = new RegExp(`(<!-- generated: ${name} -->)[^]*?(<!-- end -->)`);
    if (!block.test(text)) throw new Error(`the security model has no "<!-- generated: ${name} -->" block`);
    return text.replace(block, (_, start, end) => `${start}\n${generate()}\n${end}`);
  }, page);
}

if (import.meta.main) {
  writeFileSync(referencePath, referencePage());
  writeFileSync(routesPath, routesPage());
  writeFileSync(securityModelPath, withSecurityTables(readFileSync(securityModelPath, "utf8")));
}
