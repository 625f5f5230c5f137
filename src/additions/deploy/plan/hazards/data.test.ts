import { expect, test } from "bun:test";
import {
  type Case,
  Cluster,
  claim,
  down,
  dropDeploymentRecords,
  type HistoryStep,
  hazardsAfter,
  planAfter,
  restoreFromBackup,
  service,
  serviceWithVolumes,
  workload,
  workloadWithPvc,
} from "../cluster.test_support.ts";

const withNamedVolume = { services: serviceWithVolumes("db", "data:/data") };
const withBindMount = { services: serviceWithVolumes("db", "./data:/data") };
const withAnonymousVolume = { services: serviceWithVolumes("db", "/data") };
const withoutVolumes = { services: service("db") };
const withRenamedVolume = { services: serviceWithVolumes("db", "pg:/data"), volumes: "pg: {}" };
/**
 * A read-only directory, which the deploy copies to the cluster. The content "large" simulates a file that is too large
 * to copy.
 */
const site = (content: string) => ({
  services: serviceWithVolumes("db", "./html:/data:ro"),
  files: { "html/a": content },
});
const addDockerfileVolume: HistoryStep = (cluster) => cluster.addImageVolume("db", "/data");
const withUploadsVolume = { ...withNamedVolume, volumes: "data: {name: uploads}" };
const blog = { name: "blog", namespace: "blog" };
const config = (file: string) => ({
  services: serviceWithVolumes("db", `./${file}:/etc/app`),
  files: { [file]: "x" },
  node: "n1",
});
const backup = service("backup", 'volumes: ["data:/source"]', "backup:1");
const withNestedMounts = (outer: string, inner: string) => ({
  services: serviceWithVolumes("db", `${outer}:/data`, `${inner}:/data/sub`),
  volumes: "data: {}, pg: {}",
  node: "n1",
});
const dataLossHazard = ["data:db:/data"];

const recreateClaim: HistoryStep = (cluster) => {
  cluster.remove(/claims/);
  cluster.put("/api/v1/namespaces/shop/persistentvolumeclaims/data", { metadata: { name: "data" } });
};

/**
 * Each case has a title, a sequence of deploys, and the IDs of the hazards (risky changes) expected for the last
 * deploy. "Down" is `compose down`, and the "record" is the stored description of the previous deploy. An "image
 * volume" is the PVC for a VOLUME path in a Dockerfile. `node` is the node on which the deploy command runs.
 */
const cases: Case[] = [
  ["a renamed volume, after a restore", [withNamedVolume, down, restoreFromBackup, withRenamedVolume], dataLossHazard],
  ["a renamed volume whose claim is another one now", [withNamedVolume, down, recreateClaim, withRenamedVolume], []],
  ["a renamed volume", [withNamedVolume, withRenamedVolume], dataLossHazard],
  ["a renamed volume, after down", [withNamedVolume, down, withRenamedVolume], dataLossHazard],
  ["a renamed volume, without a record", [withNamedVolume, dropDeploymentRecords, withRenamedVolume], dataLossHazard],
  [
    "a renamed volume, after down without a record",
    [withNamedVolume, down, dropDeploymentRecords, withRenamedVolume],
    dataLossHazard,
  ],
  [
    "a renamed volume whose claim was deleted",
    [withNamedVolume, down, (one) => one.remove(/claims/), withRenamedVolume],
    [],
  ],
  ["a renamed volume, once confirmed", [withNamedVolume, withRenamedVolume, withRenamedVolume], []],
  [
    "a volume and its service are renamed",
    [withNamedVolume, { ...withRenamedVolume, services: serviceWithVolumes("pg", "pg:/data") }],
    ["data:pg:/data"],
  ],
  [
    "a volume and its service are renamed, and a backup keeps the old volume",
    [
      { services: `${withNamedVolume.services}, ${backup}` },
      { services: `${serviceWithVolumes("pg", "pg:/data")}, ${backup}`, volumes: "data: {}, pg: {}", prunes: true },
    ],
    ["data:pg:/data"],
  ],
  ["a volume inside a volume", [withNamedVolume, withNestedMounts("data", "pg")], ["data:db:/data/sub"]],
  [
    "a volume inside a volume, once confirmed",
    [withNamedVolume, withNestedMounts("data", "pg"), down, withNestedMounts("data", "pg")],
    [],
  ],
  [
    "a directory inside a directory",
    [{ ...withBindMount, node: "n1" }, withNestedMounts("./data", "./sub")],
    ["data:db:/data/sub"],
  ],
  ["a directory in its own place", [{ ...withBindMount, node: "n1" }, withNestedMounts("./data", "./data/sub")], []],
  [
    "a volume inside the checkout",
    [{ services: serviceWithVolumes("db", ".:/data"), node: "n1" }, withNestedMounts(".", "pg")],
    [],
  ],
  ["a file inside a volume", [withNamedVolume, { ...withNestedMounts("data", "./a"), files: { a: "x" } }], []],
  ["a removed mount", [withNamedVolume, withoutVolumes], dataLossHazard],
  ["a moved mount", [withNamedVolume, { services: serviceWithVolumes("db", "data:/other") }], dataLossHazard],
  ["an added mount", [withoutVolumes, withNamedVolume], []],
  [
    "a removed service",
    [{ services: `${withNamedVolume.services}, ${service("web")}` }, { services: service("web"), prunes: true }],
    [],
  ],
  [
    "a renamed service with an anonymous volume",
    [withAnonymousVolume, { services: serviceWithVolumes("pg", "/data") }],
    ["data:pg:/data"],
  ],
  [
    "a renamed service with an image volume",
    [withoutVolumes, addDockerfileVolume, down, { services: service("pg") }],
    ["data:pg:/data"],
  ],
  [
    "a service with an anonymous volume gets its earlier name back",
    [withAnonymousVolume, { services: serviceWithVolumes("pg", "/data"), prunes: true }, withAnonymousVolume],
    dataLossHazard,
  ],
  [
    "a rename, and a new service with the same image",
    [withAnonymousVolume, { services: `${serviceWithVolumes("pg", "/data")}, ${service("worker")}` }],
    ["data:pg:/data"],
  ],
  ["a named volume over an image volume", [withoutVolumes, addDockerfileVolume, withNamedVolume], dataLossHazard],
  [
    "an image volume that moves to another pod",
    [
      withoutVolumes,
      addDockerfileVolume,
      { services: `${service("vpn")}, ${service("db", "network_mode: service:vpn")}` },
    ],
    dataLossHazard,
  ],
  [
    "a new image on an image volume",
    [withoutVolumes, addDockerfileVolume, { services: service("db", "", "app:2") }],
    [],
  ],
  ["another source path", [withBindMount, { services: serviceWithVolumes("db", "./other:/data") }], dataLossHazard],
  [
    "a second server",
    [
      { ...withBindMount, node: "n1" },
      { ...withBindMount, node: "n2" },
    ],
    dataLossHazard,
  ],
  [
    "a second checkout",
    [
      { ...withBindMount, node: "n1" },
      { ...withBindMount, node: "n1", directory: "/copy" },
    ],
    dataLossHazard,
  ],
  [
    "a data directory gets a file",
    [withBindMount, { ...withBindMount, files: { "data/README": "x" } }],
    dataLossHazard,
  ],
  ["a copied directory grows", [site("small"), site("large")], dataLossHazard],
  ["a copied directory grows, without a record", [site("small"), dropDeploymentRecords, site("large")], dataLossHazard],
  ["a copied directory changes", [site("small"), site("other")], []],
  ["a large directory stays large", [site("large"), site("large")], []],
  ["a large directory is mounted on the server", [site("large"), { ...site("large"), node: "n1" }], []],
  ["another configuration file", [config("a.conf"), config("b.conf")], []],
  ["another project has the volume's name", [withUploadsVolume, { ...withUploadsVolume, ...blog }], dataLossHazard],
  [
    "another project has the volume's name, without a record",
    [withUploadsVolume, dropDeploymentRecords, { ...withUploadsVolume, ...blog }],
    dataLossHazard,
  ],
  ["another project has the volume's key", [withNamedVolume, { ...withNamedVolume, ...blog }], []],
  ["a second copy of the project", [withNamedVolume, { ...withNamedVolume, namespace: "staging" }], []],
  [
    "a missing external volume",
    [withoutVolumes, { ...withNamedVolume, volumes: "data: {external: true}" }],
    dataLossHazard,
  ],
  [
    "a volume that becomes external",
    [withNamedVolume, { ...withNamedVolume, volumes: "data: {external: true, name: shop_data}" }],
    [],
  ],
  [
    "manifests with another claim",
    [{ manifests: [claim("a"), workloadWithPvc("db", "a")] }, { manifests: [claim("b"), workloadWithPvc("db", "b")] }],
    ["data:db/main:/data"],
  ],
  [
    "manifests without their claim",
    [{ manifests: [claim("a"), workloadWithPvc("db", "a")] }, { manifests: [workload("db")] }],
    ["data:db/main:/data"],
  ],
];

test.each(cases)("checks for data loss: %s", async (_, history, expected) => {
  expect(await hazardsAfter(history)).toEqual([...expected]);
});

test("adds a note if an anonymous volume is reused after compose down", async () => {
  expect((await planAfter([withAnonymousVolume, down, withAnonymousVolume])).notes).toEqual([
    expect.stringContaining("/data"),
  ]);
  expect((await planAfter([withAnonymousVolume, withAnonymousVolume])).notes).toEqual([]);
});

test.each([
  [["a", "b"], ["data:db/main:/data"]],
  [["a", "b", "b"], []],
])(
  "checks for data loss when manifests with a PVC are deployed to the namespaces %j in order",
  async (namespaces, expected) => {
    const cluster = new Cluster();
    const load = cluster.bundle.bind(cluster);
    cluster.bundle = async (version) => ({ ...(await load(version)), namespace: "shop" });
    const manifests = [claim("v"), workloadWithPvc("db", "v")];
    const history = namespaces.map((namespace) => ({ manifests, namespace, prunes: true }));
    expect((await planAfter(history, cluster)).hazards.map(({ id }) => id)).toEqual(expected);
  },
);

test("reports a VOLUME that a new build lacks, until that change has been deployed", async () => {
  const built = (image: string, volumes: string[]) => ({ ...withoutVolumes, images: { db: { image, volumes } } });
  const history = [built("db:1", ["/data"]), addDockerfileVolume];
  expect(await hazardsAfter([...history, built("db:2", ["/data/"])])).toEqual([]);
  expect(await hazardsAfter([...history, built("db:2", ["/other"])])).toEqual(dataLossHazard);
  expect(await hazardsAfter([...history, built("db:2", []), built("db:3", [])])).toEqual([]);
});
