import { expect, test } from "bun:test";
import { textsOf } from "../../../wherry_api/deploy/note.ts";
import {
  Cluster,
  claim,
  composeDown,
  dropDeploymentRecords,
  type HazardTestCase,
  hazardsAfter,
  planAfter,
  restoreFromBackup,
  type ScenarioStep,
  service,
  serviceWithVolumes,
  workload,
  workloadWithPvc,
} from "../../check/cluster.test_support.ts";
import { observe } from "../../check/observe/observe.ts";
import { planDeploy } from "../deploy.ts";

const withNamedVolume = { services: serviceWithVolumes("db", "data:/data") };
const withBindMount = { services: serviceWithVolumes("db", "./data:/data") };
const withAnonymousVolume = { services: serviceWithVolumes("db", "/data") };
const withoutVolumes = { services: service("db") };
const withRenamedVolume = { services: serviceWithVolumes("db", "pg:/data"), volumes: "pg: {}" };
/**
 * A read-only directory, which the deploy copies to the cluster. The content "tooLarge" simulates a file that is too
 * large to copy.
 */
const withHtmlDirectory = (content: string) => ({
  services: serviceWithVolumes("db", "./html:/data:ro"),
  files: { "html/a": content },
});
const addDockerfileVolume: ScenarioStep = (cluster) => cluster.addImageVolume("db", "/data");
const withUploadsVolume = { ...withNamedVolume, volumes: "data: {name: uploads}" };
const timeZone = "environment: {TZ: UTC}";
const blog = { name: "blog", namespace: "blog" };
const withConfigFile = (file: string) => ({
  services: serviceWithVolumes("db", `./${file}:/etc/app`),
  files: { [file]: "x" },
  node: "n1",
});
const backupService = service("backup", 'volumes: ["data:/source"]', "backup:1");
const withNestedMounts = (outer: string, inner: string) => ({
  services: serviceWithVolumes("db", `${outer}:/data`, `${inner}:/data/sub`),
  volumes: "data: {}, pg: {}",
  node: "n1",
});
const withPulledImage = (image: string, volumes: string[]) => ({
  services: service("db", "", image),
  imageVolumes: new Map([["db", volumes]]),
});
const withMountAndImage = (image: string, volumes: string[], mounts = "volumes: [data:/data]") => ({
  ...withPulledImage(image, volumes),
  services: service("db", mounts, image),
});
const dataLossHazard = ["data:db:/data"];

const recreateClaim: ScenarioStep = (cluster) => {
  cluster.remove(/claims/);
  cluster.put("/api/v1/namespaces/shop/persistentvolumeclaims/data", { metadata: { name: "data" } });
};

/**
 * Each case has a title, a sequence of deploys, and the IDs of the hazards (risky changes) expected for the last
 * deploy. The cases use these terms:
 * - "down" is `compose down`.
 * - The "record" is the stored description of the previous deploy.
 * - An "image volume" is the PVC for a VOLUME path in a Dockerfile.
 * - `node` is the node on which the deploy command runs.
 */
const cases: HazardTestCase[] = [
  [
    "a renamed volume, after a restore",
    [withNamedVolume, composeDown, restoreFromBackup, withRenamedVolume],
    dataLossHazard,
  ],
  [
    "a renamed volume whose old PVC was deleted and re-created",
    [withNamedVolume, composeDown, recreateClaim, withRenamedVolume],
    [],
  ],
  ["a renamed volume", [withNamedVolume, withRenamedVolume], dataLossHazard],
  ["a renamed volume, after down", [withNamedVolume, composeDown, withRenamedVolume], dataLossHazard],
  ["a renamed volume, without a record", [withNamedVolume, dropDeploymentRecords, withRenamedVolume], dataLossHazard],
  [
    "a renamed volume, after down without a record",
    [withNamedVolume, composeDown, dropDeploymentRecords, withRenamedVolume],
    dataLossHazard,
  ],
  [
    "a renamed volume whose claim was deleted",
    [withNamedVolume, composeDown, (one) => one.remove(/claims/), withRenamedVolume],
    [],
  ],
  ["a volume that an earlier deploy already renamed", [withNamedVolume, withRenamedVolume, withRenamedVolume], []],
  [
    "a volume and its service are renamed",
    [withNamedVolume, { ...withRenamedVolume, services: serviceWithVolumes("pg", "pg:/data") }],
    ["data:pg:/data"],
  ],
  [
    "a volume and its service are renamed, and a backup service still mounts the old volume",
    [
      { services: `${withNamedVolume.services}, ${backupService}` },
      {
        services: `${serviceWithVolumes("pg", "pg:/data")}, ${backupService}`,
        volumes: "data: {}, pg: {}",
        prunes: true,
      },
    ],
    ["data:pg:/data"],
  ],
  [
    "a new volume mounted inside an existing volume",
    [withNamedVolume, withNestedMounts("data", "pg")],
    ["data:db:/data/sub"],
  ],
  [
    "a nested volume that an earlier deploy already added",
    [withNamedVolume, withNestedMounts("data", "pg"), composeDown, withNestedMounts("data", "pg")],
    [],
  ],
  [
    "a new bind mount inside an existing bind mount",
    [{ ...withBindMount, node: "n1" }, withNestedMounts("./data", "./sub")],
    ["data:db:/data/sub"],
  ],
  [
    "a nested bind mount that shows the same host files as before",
    [{ ...withBindMount, node: "n1" }, withNestedMounts("./data", "./data/sub")],
    [],
  ],
  [
    "a volume inside a bind mount of the project directory",
    [{ services: serviceWithVolumes("db", ".:/data"), node: "n1" }, withNestedMounts(".", "pg")],
    [],
  ],
  ["a file inside a volume", [withNamedVolume, { ...withNestedMounts("data", "./a"), files: { a: "x" } }], []],
  ["a removed mount", [withNamedVolume, withoutVolumes], dataLossHazard],
  ["a moved mount", [withNamedVolume, { services: serviceWithVolumes("db", "data:/other") }], []],
  [
    "a mount that moves to its parent path",
    [{ services: serviceWithVolumes("db", "data:/data/17") }, withNamedVolume],
    [],
  ],
  ["a moved bind mount", [withBindMount, { services: serviceWithVolumes("db", "./data:/other") }], []],
  [
    "a moved mount whose path gets another volume",
    [withNamedVolume, { services: serviceWithVolumes("db", "data:/other", "pg:/data"), volumes: "data: {}, pg: {}" }],
    dataLossHazard,
  ],
  [
    "a pulled image that has lost its VOLUME",
    [withoutVolumes, addDockerfileVolume, withPulledImage("app:2", ["/"])],
    dataLossHazard,
  ],
  [
    "a pulled image that keeps its VOLUME",
    [withoutVolumes, addDockerfileVolume, withPulledImage("app:2", ["/data"])],
    [],
  ],
  [
    "a pulled image whose predecessor had already lost the VOLUME",
    [
      withoutVolumes,
      addDockerfileVolume,
      withPulledImage("app:2", []),
      { services: service("db", "", "app:2") },
      withPulledImage("app:3", []),
    ],
    [],
  ],
  [
    "a pulled image that moves its mounted VOLUME",
    [withNamedVolume, withMountAndImage("app:2", ["/new"])],
    dataLossHazard,
  ],
  [
    "a moved VOLUME that the mount follows",
    [withNamedVolume, withMountAndImage("app:2", ["/new"], "volumes: [data:/new]")],
    [],
  ],
  [
    "a mount that moves away from the image's VOLUME",
    [withMountAndImage("app:1", ["/data"]), { services: serviceWithVolumes("db", "data:/new") }],
    dataLossHazard,
  ],
  ["a new VOLUME beside the mounted one", [withNamedVolume, withMountAndImage("app:2", ["/data/sub", "/new"])], []],
  [
    "a new VOLUME beside a mount that never was one",
    [withMountAndImage("app:1", []), withMountAndImage("app:2", ["/new"])],
    [],
  ],
  [
    "a VOLUME that is a tmpfs",
    [withNamedVolume, withMountAndImage("app:2", ["/new"], "volumes: [data:/data], tmpfs: /new")],
    [],
  ],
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
    [withoutVolumes, addDockerfileVolume, composeDown, { services: service("pg") }],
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
  ...["/data", "data:/data"].flatMap((volume) =>
    [[], [composeDown]].map((between): HazardTestCase => {
      const fields = (source: string) => `environment: {USER: shop}, volumes: ["${source}"]`;
      return [
        `a rename with another image loses ${volume} beside a new service with the old image (down: ${between.length > 0})`,
        [
          { services: service("db", fields(volume)) },
          ...between,
          { services: `${service("pg", fields("/data"), "pg:1")}, ${service("migrate", "environment: {USER: shop}")}` },
        ],
        // Either service may be the successor. One that mounts nothing can lose only an anonymous volume.
        ["data:pg:/data", ...(volume === "/data" ? ["data:migrate:/data"] : [])],
      ];
    }),
  ),
  [
    "a renamed service with an image volume, beside another renamed service that mounts the same path",
    [
      { services: `${service("db", timeZone)}, ${service("git", `${timeZone}, volumes: ["data:/data"]`, "git:1")}` },
      addDockerfileVolume,
      {
        services: `${service("pg", timeZone)}, ${service("code", `${timeZone}, volumes: ["data:/data"]`, "git:1")}`,
        prunes: true,
      },
    ],
    ["data:pg:/data"],
  ],
  [
    "a renamed service with an image volume, beside a new service that mounts the same path",
    [
      { services: service("db", timeZone) },
      addDockerfileVolume,
      { services: `${service("pg", timeZone)}, ${service("files", `${timeZone}, volumes: ["data:/data"]`, "s3:1")}` },
    ],
    ["data:pg:/data", "data:files:/data"],
  ],
  [
    "a renamed service that moves its anonymous volume, beside another renamed service that mounts the old path",
    [
      {
        services: `${service("db", `${timeZone}, volumes: ["/data"]`)}, ${service("git", `${timeZone}, volumes: ["data:/data"]`, "git:1")}`,
      },
      {
        services: `${service("pg", `${timeZone}, volumes: ["/other"]`)}, ${service("code", `${timeZone}, volumes: ["data:/data"]`, "git:1")}`,
        prunes: true,
      },
    ],
    ["data:pg:/data"],
  ],
  [
    "a named volume that replaces an image volume",
    [withoutVolumes, addDockerfileVolume, withNamedVolume],
    dataLossHazard,
  ],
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
    "a new image for a service with an image volume",
    [withoutVolumes, addDockerfileVolume, { services: service("db", "", "app:2") }],
    [],
  ],
  [
    "a bind mount whose source path changes",
    [withBindMount, { services: serviceWithVolumes("db", "./other:/data") }],
    dataLossHazard,
  ],
  [
    "a bind mount that is redeployed from another node",
    [
      { ...withBindMount, node: "n1" },
      { ...withBindMount, node: "n2" },
    ],
    dataLossHazard,
  ],
  [
    "a bind mount that is redeployed from another project directory",
    [
      { ...withBindMount, node: "n1" },
      { ...withBindMount, node: "n1", directory: "/copy" },
    ],
    dataLossHazard,
  ],
  [
    "a bind mount's source directory was missing, and now contains a file",
    [withBindMount, { ...withBindMount, files: { "data/README": "x" } }],
    [],
  ],
  [
    "a bind mount's source directory was missing, and now contains a file, without a record",
    [withBindMount, dropDeploymentRecords, { ...withBindMount, files: { "data/README": "x" } }],
    dataLossHazard,
  ],
  ["a copied directory changes", [withHtmlDirectory("small"), withHtmlDirectory("other")], []],
  ["a large directory stays large", [withHtmlDirectory("tooLarge"), withHtmlDirectory("tooLarge")], []],
  [
    "a directory that was too large to copy is redeployed from a cluster node",
    [withHtmlDirectory("tooLarge"), { ...withHtmlDirectory("tooLarge"), node: "n1" }],
    [],
  ],
  ["another configuration file", [withConfigFile("a.conf"), withConfigFile("b.conf")], []],
  [
    "another project uses the same explicit volume name",
    [withUploadsVolume, { ...withUploadsVolume, ...blog }],
    dataLossHazard,
  ],
  [
    "another project uses the same explicit volume name, without a record",
    [withUploadsVolume, dropDeploymentRecords, { ...withUploadsVolume, ...blog }],
    dataLossHazard,
  ],
  [
    "another project uses the same volume key in its Compose file",
    [withNamedVolume, { ...withNamedVolume, ...blog }],
    [],
  ],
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
    "manifests that switch to another PVC",
    [{ manifests: [claim("a"), workloadWithPvc("db", "a")] }, { manifests: [claim("b"), workloadWithPvc("db", "b")] }],
    ["data:db/main:/data"],
  ],
  [
    "manifests that no longer mount their PVC",
    [{ manifests: [claim("a"), workloadWithPvc("db", "a")] }, { manifests: [workload("db")] }],
    ["data:db/main:/data"],
  ],
];

test.each(cases)("checks for data loss: %s", async (_, history, expected) => {
  expect(await hazardsAfter(history)).toEqual([...expected]);
});

test("adds a note if an anonymous volume is reused after compose down", async () => {
  expect(textsOf((await planAfter([withAnonymousVolume, composeDown, withAnonymousVolume])).notes)).toEqual([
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

test("reports data loss if a rebuilt image drops a VOLUME, but not again on later deploys", async () => {
  const withBuiltImage = (image: string, volumes: string[]) => ({
    ...withoutVolumes,
    images: { db: { image, volumes } },
  });
  const history = [withBuiltImage("db:1", ["/data"]), addDockerfileVolume];
  expect(await hazardsAfter([...history, withBuiltImage("db:2", ["/data/"])])).toEqual([]);
  expect(await hazardsAfter([...history, withBuiltImage("db:2", ["/other"])])).toEqual(dataLossHazard);
  expect(await hazardsAfter([...history, withBuiltImage("db:2", []), withBuiltImage("db:3", [])])).toEqual([]);
});

test.each([
  ["its data", false, true, []],
  ["a copy of its data", true, true, dataLossHazard],
  ["no data", false, false, dataLossHazard],
])("checks for data loss if the project's directory moves with %s", async (_, oldHasFiles, newHasFiles, expected) => {
  const cluster = new Cluster();
  await cluster.deploy({ ...withBindMount, node: "n1", directory: "/old" });
  const bundle = await cluster.bundle({ ...withBindMount, node: "n1", directory: "/new" });
  const hostPathHasFiles = new Map(Object.entries({ "/old/data": oldHasFiles, "/new/data": newHasFiles }));
  const { hazards } = planDeploy({ ...(await observe(cluster.api, bundle)), hostPathHasFiles }, bundle);
  expect(hazards.map(({ id }) => id)).toEqual([...expected]);
});

test.each([
  [true, { service: "db", path: "/data" }],
  [false, undefined],
])(
  "a removed volume is marked as a dropped setting only in a Dockerfile app (%p)",
  async (isDockerfileApp, dropped) => {
    const cluster = new Cluster();
    await cluster.deploy(withNamedVolume);
    const bundle = { ...(await cluster.bundle(withoutVolumes)), isDockerfileApp };
    expect(planDeploy(await observe(cluster.api, bundle), bundle).hazards.map((one) => one.dropped)).toEqual([dropped]);
  },
);
