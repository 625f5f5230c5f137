import { expect, test } from "bun:test";
import { stoppedKey } from "../../../wherry_api/deploy/compose_label.ts";
import {
  claim,
  composeDown,
  dropDeploymentRecords,
  type HazardTestCase,
  hazardsAfter,
  type ScenarioStep,
  service,
  serviceWithVolumes,
  workloadWithPvc,
} from "../../check/cluster.test_support.ts";

const withVolume = (name: string, volume = "data:/data") => ({ services: serviceWithVolumes(name, volume) });
const withPort = (name: string, portMapping = "80:80") => ({ services: service(name, `ports: ["${portMapping}"]`) });
const dbOnNode = { ...withVolume("db", "/srv/db:/data"), node: "n1" };
const blogProject = { name: "blog", namespace: "blog" };
const unrelatedAppOnSameDirectory = {
  ...dbOnNode,
  ...blogProject,
  services: service("tv", 'volumes: ["/srv/db:/tv"]', "tv:1"),
};
const projectWithUploadsClaim = (name: string) => ({ ...withVolume(name), name, volumes: "data: {name: uploads}" });
const withReplicas = (count: number) => ({ services: service("db", `volumes: [/data], scale: ${count}`) });
const manifests = (name: string) => ({ manifests: [claim("a"), workloadWithPvc(name, "a")] });

const stoppedManifests = (name: string) => ({
  manifests: manifests(name).manifests.map((text) =>
    text.replace(
      `{name: ${name}}, spec: {`,
      `{name: ${name}, annotations: {${stoppedKey}: "1"}}, spec: {replicas: 0, `,
    ),
  ),
});

const stop: ScenarioStep = ({ objects }) =>
  void Object.assign(objects.get("/apis/apps/v1/namespaces/shop/deployments/db")?.spec ?? {}, { replicas: 0 });
const withMountedFile = (name: string) => ({
  ...withVolume(name, "./app.db:/app.db"),
  node: "n1",
  files: { "app.db": "x" },
});

const withHostDirectory = (name: string, path: string) => ({ ...withVolume(name, `${path}:/data`), node: "n1" });

/**
 * Each case has a title, a sequence of deploys, and the IDs of the hazards (risky changes) expected for the last
 * deploy. For example, "writer:pg:db" means that pg would use the same data or port as db. Terms in the titles:
 * - An "orphan" is a service that was removed from the Compose file but still runs.
 * - "down" is `compose down`.
 * - The "record" is the stored description of the previous deploy.
 */
const cases: HazardTestCase[] = [
  [
    "another project mounts a subdirectory",
    [dbOnNode, { ...withHostDirectory("pg", "/srv/db/pg"), ...blogProject }],
    ["writer:pg:db"],
  ],
  [
    "another project mounts the parent directory",
    [dbOnNode, { ...withHostDirectory("pg", "/srv"), ...blogProject }],
    ["writer:pg:db"],
  ],
  [
    "another project mounts a sibling directory with the same prefix",
    [dbOnNode, { ...withHostDirectory("pg", "/srv/db2"), ...blogProject }],
    [],
  ],
  [
    "a mount that is changed to the parent of another project's directory",
    [
      dbOnNode,
      { ...withHostDirectory("pg", "/srv/pg"), ...blogProject },
      { ...withHostDirectory("pg", "/srv"), ...blogProject },
    ],
    ["data:pg:/data", "writer:pg:db"],
  ],
  [
    "nested directories that were already deployed",
    [dbOnNode, { ...withHostDirectory("pg", "/srv"), ...blogProject }, dbOnNode],
    [],
  ],
  ["a renamed service with a database file", [withMountedFile("db"), withMountedFile("pg")], ["writer:pg:db"]],
  ["a renamed service", [withVolume("db"), withVolume("pg")], ["writer:pg:db"]],
  [
    "a renamed service, without a record",
    [withVolume("db"), dropDeploymentRecords, withVolume("pg")],
    ["writer:pg:db"],
  ],
  [
    "a renamed service with ./data",
    [withVolume("db", "./data:/data"), withVolume("pg", "./data:/data")],
    ["writer:pg:db"],
  ],
  ["a renamed service, with pruning", [withVolume("db"), { ...withVolume("pg"), prunes: true }], []],
  ["a renamed service, after down", [withVolume("db"), composeDown, withVolume("pg")], []],
  ["a service that an earlier deploy already renamed", [withVolume("db"), withVolume("pg"), withVolume("pg")], []],
  ["an orphan publishes the same port", [withPort("web"), withPort("app")], ["writer:app:web"]],
  [
    "an orphan publishes the same port on loopback",
    [withPort("web", "127.0.0.1:80:80"), withPort("app")],
    ["writer:app:web"],
  ],
  ["an orphan publishes the same port, with pruning", [withPort("web"), { ...withPort("app"), prunes: true }], []],
  ["an orphan publishes a different port", [withPort("web"), withPort("app", "81:80")], []],
  [
    "two services in one Compose file share a volume",
    [withVolume("db"), { services: `${withVolume("db").services}, ${withVolume("backup").services}` }],
    [],
  ],
  [
    "a service that becomes a Job",
    [withVolume("db"), { services: service("db", 'volumes: ["data:/data"], restart: "no"') }],
    [],
  ],
  [
    "the same project is also deployed in another namespace",
    [dbOnNode, { ...dbOnNode, namespace: "default" }],
    ["writer:db:db"],
  ],
  [
    "the project returns to its namespace",
    [dbOnNode, composeDown, { ...dbOnNode, namespace: "default" }, dbOnNode],
    ["writer:db:db"],
  ],
  ["another app shares the directory", [dbOnNode, unrelatedAppOnSameDirectory], []],
  [
    "another project runs another version of the image on the directory",
    [
      dbOnNode,
      { ...unrelatedAppOnSameDirectory, services: service("tv", 'volumes: ["/srv/db:/tv"]', "mirror.test/app:2") },
    ],
    ["writer:tv:db"],
  ],
  [
    "another project builds the same service for the directory",
    ["shop", "blog"].map((name) => ({
      ...dbOnNode,
      name,
      namespace: name,
      services: 'db: {build: ., volumes: ["/srv/db:/data"]}',
    })),
    ["writer:db:db"],
  ],
  [
    "a renamed service of a project below /usr/src",
    ["db", "pg"].map((name) => ({ ...withHostDirectory(name, "./data"), directory: "/usr/src/shop" })),
    ["writer:pg:db"],
  ],
  ["a renamed service with the kernel's headers", ["db", "pg"].map((name) => withHostDirectory(name, "/usr/src")), []],
  [
    "another project is redeployed on a directory that it already shared",
    [dbOnNode, unrelatedAppOnSameDirectory, (one) => one.remove(/deployments\/tv/), unrelatedAppOnSameDirectory],
    [],
  ],
  [
    "another project reads the directory",
    [dbOnNode, { ...dbOnNode, ...blogProject, ...withVolume("db", "/srv/db:/data:ro") }],
    [],
  ],
  ["another project on another node", [dbOnNode, { ...dbOnNode, ...blogProject, node: "n2" }], []],
  [
    "another project writes to the same PVC",
    [projectWithUploadsClaim("a"), projectWithUploadsClaim("b")],
    ["writer:b:a"],
  ],
  ["replicas on an anonymous volume", [withReplicas(1), withReplicas(2)], ["writer:db:/data"]],
  [
    "replicas that get an anonymous volume",
    [{ services: service("db", "scale: 2") }, withReplicas(2)],
    ["writer:db:/data"],
  ],
  ["replicas on an anonymous volume, after down", [withReplicas(2), composeDown, withReplicas(2)], []],
  [
    "replicas on an anonymous volume, after stop and without a record",
    [withReplicas(2), dropDeploymentRecords, stop, withReplicas(2)],
    [],
  ],
  ["a renamed Deployment", [manifests("db"), manifests("pg")], ["writer:pg:db"]],
  ["a renamed Deployment that was stopped", [stoppedManifests("db"), manifests("pg")], ["writer:pg:db"]],
  ["a renamed Deployment, with pruning", [manifests("db"), { ...manifests("pg"), prunes: true }], []],
];

test.each(cases)("checks whether two workloads would use the same data or port: %s", async (_, history, expected) => {
  expect(await hazardsAfter(history)).toEqual([...expected]);
});
