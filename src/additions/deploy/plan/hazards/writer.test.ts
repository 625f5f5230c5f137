import { expect, test } from "bun:test";
import { stoppedKey } from "../../../wherry_api/deploy/compose_label.ts";
import {
  type Case,
  claim,
  down,
  dropDeploymentRecords,
  type HistoryStep,
  hazardsAfter,
  service,
  serviceWithVolumes,
  workloadWithPvc,
} from "../cluster.test_support.ts";

const withVolume = (name: string, volume = "data:/data") => ({ services: serviceWithVolumes(name, volume) });
const port = (name: string, text = "80:80") => ({ services: service(name, `ports: ["${text}"]`) });
const dbOnNode = { ...withVolume("db", "/srv/db:/data"), node: "n1" };
const blog = { name: "blog", namespace: "blog" };
const tvInOtherProject = { ...dbOnNode, ...blog, services: service("tv", 'volumes: ["/srv/db:/tv"]', "tv:1") };
const withUploadsClaim = (name: string) => ({ ...withVolume(name), name, volumes: "data: {name: uploads}" });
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

const stop: HistoryStep = ({ objects }) =>
  void Object.assign(objects.get("/apis/apps/v1/namespaces/shop/deployments/db")?.spec ?? {}, { replicas: 0 });
const withMountedFile = (name: string) => ({
  ...withVolume(name, "./app.db:/app.db"),
  node: "n1",
  files: { "app.db": "x" },
});

const inDirectory = (name: string, path: string) => ({ ...withVolume(name, `${path}:/data`), node: "n1" });

/**
 * Each case has a title, a sequence of deploys, and the IDs of the hazards (risky changes) expected for the last
 * deploy. An "orphan" was removed from the files but still runs, "down" is `compose down`, and the "record" is the
 * stored description of the previous deploy.
 */
const cases: Case[] = [
  ["another project in a subdirectory", [dbOnNode, { ...inDirectory("pg", "/srv/db/pg"), ...blog }], ["writer:pg:db"]],
  ["another project in the parent", [dbOnNode, { ...inDirectory("pg", "/srv"), ...blog }], ["writer:pg:db"]],
  ["another project in a directory with a longer name", [dbOnNode, { ...inDirectory("pg", "/srv/db2"), ...blog }], []],
  [
    "a mount that widens to another project's directory",
    [dbOnNode, { ...inDirectory("pg", "/srv/pg"), ...blog }, { ...inDirectory("pg", "/srv"), ...blog }],
    ["data:pg:/data", "writer:pg:db"],
  ],
  ["a nested directory, once confirmed", [dbOnNode, { ...inDirectory("pg", "/srv"), ...blog }, dbOnNode], []],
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
  ["a renamed service, after down", [withVolume("db"), down, withVolume("pg")], []],
  ["a renamed service, once confirmed", [withVolume("db"), withVolume("pg"), withVolume("pg")], []],
  ["an orphan with the port", [port("web"), port("app")], ["writer:app:web"]],
  ["an orphan with the host port", [port("web", "127.0.0.1:80:80"), port("app")], ["writer:app:web"]],
  ["an orphan with the port, with pruning", [port("web"), { ...port("app"), prunes: true }], []],
  ["an orphan with another port", [port("web"), port("app", "81:80")], []],
  [
    "services of one file",
    [withVolume("db"), { services: `${withVolume("db").services}, ${withVolume("backup").services}` }],
    [],
  ],
  [
    "a service that becomes a Job",
    [withVolume("db"), { services: service("db", 'volumes: ["data:/data"], restart: "no"') }],
    [],
  ],
  ["the project in another namespace", [dbOnNode, { ...dbOnNode, namespace: "default" }], ["writer:db:db"]],
  [
    "the project returns to its namespace",
    [dbOnNode, down, { ...dbOnNode, namespace: "default" }, dbOnNode],
    ["writer:db:db"],
  ],
  ["another project on the directory", [dbOnNode, tvInOtherProject], ["writer:tv:db"]],
  [
    "another project on the directory again",
    [dbOnNode, tvInOtherProject, (one) => one.remove(/deployments\/tv/), tvInOtherProject],
    [],
  ],
  [
    "another project reads the directory",
    [dbOnNode, { ...dbOnNode, ...blog, ...withVolume("db", "/srv/db:/data:ro") }],
    [],
  ],
  ["another project on another node", [dbOnNode, { ...dbOnNode, ...blog, node: "n2" }], []],
  ["another project on the claim", [withUploadsClaim("a"), withUploadsClaim("b")], ["writer:b:a"]],
  ["replicas on an anonymous volume", [withReplicas(1), withReplicas(2)], ["writer:db:/data"]],
  [
    "replicas that get an anonymous volume",
    [{ services: service("db", "scale: 2") }, withReplicas(2)],
    ["writer:db:/data"],
  ],
  ["replicas on an anonymous volume, after down", [withReplicas(2), down, withReplicas(2)], []],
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
