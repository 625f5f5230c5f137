import { expect, test } from "bun:test";
import {
  type Case,
  Cluster,
  claim,
  down,
  type Event,
  hazardsAfter,
  mounting,
  onClaim,
  planAfter,
  restore,
  service,
  upgrade,
  workload,
} from "../cluster.test_support.ts";

const named = { services: mounting("db", "data:/data") };
const bound = { services: mounting("db", "./data:/data") };
const anonymous = { services: mounting("db", "/data") };
const bare = { services: service("db") };
const otherKey = { services: mounting("db", "pg:/data"), volumes: "pg: {}" };
const site = (content: string) => ({ services: mounting("db", "./html:/data:ro"), files: { "html/a": content } });
const imageVolume: Event = (cluster) => cluster.addImageVolume("db", "/data");
const uploads = { ...named, volumes: "data: {name: uploads}" };
const blog = { name: "blog", namespace: "blog" };
const config = (file: string) => ({
  services: mounting("db", `./${file}:/etc/app`),
  files: { [file]: "x" },
  node: "n1",
});
const backup = service("backup", 'volumes: ["data:/source"]', "backup:1");
const nested = (outer: string, inner: string) => ({
  services: mounting("db", `${outer}:/data`, `${inner}:/data/sub`),
  volumes: "data: {}, pg: {}",
  node: "n1",
});
const lost = ["data:db:/data"];

const newClaim: Event = (cluster) => {
  cluster.remove(/claims/);
  cluster.put("/api/v1/namespaces/shop/persistentvolumeclaims/data", { metadata: { name: "data" } });
};

/**
 * Each case has a title, a sequence of deploys, and the IDs of the hazards (risky changes) expected for the last
 * deploy. "Down" is `compose down`, and the "record" is the stored description of the previous deploy.
 */
const cases: Case[] = [
  ["a renamed volume, after a restore", [named, down, restore, otherKey], lost],
  ["a renamed volume whose claim is another one now", [named, down, newClaim, otherKey], []],
  ["a renamed volume", [named, otherKey], lost],
  ["a renamed volume, after down", [named, down, otherKey], lost],
  ["a renamed volume, without a record", [named, upgrade, otherKey], lost],
  ["a renamed volume, after down without a record", [named, down, upgrade, otherKey], lost],
  ["a renamed volume whose claim was deleted", [named, down, (one) => one.remove(/claims/), otherKey], []],
  ["a renamed volume, once confirmed", [named, otherKey, otherKey], []],
  [
    "a volume and its service are renamed",
    [named, { ...otherKey, services: mounting("pg", "pg:/data") }],
    ["data:pg:/data"],
  ],
  [
    "a volume and its service are renamed, and a backup keeps the old volume",
    [
      { services: `${named.services}, ${backup}` },
      { services: `${mounting("pg", "pg:/data")}, ${backup}`, volumes: "data: {}, pg: {}", prunes: true },
    ],
    ["data:pg:/data"],
  ],
  ["a volume inside a volume", [named, nested("data", "pg")], ["data:db:/data/sub"]],
  ["a volume inside a volume, once confirmed", [named, nested("data", "pg"), down, nested("data", "pg")], []],
  ["a directory inside a directory", [{ ...bound, node: "n1" }, nested("./data", "./sub")], ["data:db:/data/sub"]],
  ["a directory in its own place", [{ ...bound, node: "n1" }, nested("./data", "./data/sub")], []],
  ["a volume inside the checkout", [{ services: mounting("db", ".:/data"), node: "n1" }, nested(".", "pg")], []],
  ["a file inside a volume", [named, { ...nested("data", "./a"), files: { a: "x" } }], []],
  ["a removed mount", [named, bare], lost],
  ["a moved mount", [named, { services: mounting("db", "data:/other") }], lost],
  ["an added mount", [bare, named], []],
  [
    "a removed service",
    [{ services: `${named.services}, ${service("web")}` }, { services: service("web"), prunes: true }],
    [],
  ],
  ["a renamed service with an anonymous volume", [anonymous, { services: mounting("pg", "/data") }], ["data:pg:/data"]],
  ["a renamed service with an image volume", [bare, imageVolume, down, { services: service("pg") }], ["data:pg:/data"]],
  [
    "a service with an anonymous volume gets its earlier name back",
    [anonymous, { services: mounting("pg", "/data"), prunes: true }, anonymous],
    lost,
  ],
  [
    "a rename, and a new service with the same image",
    [anonymous, { services: `${mounting("pg", "/data")}, ${service("worker")}` }],
    ["data:pg:/data"],
  ],
  ["a named volume over an image volume", [bare, imageVolume, named], lost],
  [
    "an image volume that moves to another pod",
    [bare, imageVolume, { services: `${service("vpn")}, ${service("db", "network_mode: service:vpn")}` }],
    lost,
  ],
  ["a new image on an image volume", [bare, imageVolume, { services: service("db", "", "app:2") }], []],
  ["another source path", [bound, { services: mounting("db", "./other:/data") }], lost],
  [
    "a second server",
    [
      { ...bound, node: "n1" },
      { ...bound, node: "n2" },
    ],
    lost,
  ],
  [
    "a second checkout",
    [
      { ...bound, node: "n1" },
      { ...bound, node: "n1", directory: "/copy" },
    ],
    lost,
  ],
  ["a data directory gets a file", [bound, { ...bound, files: { "data/README": "x" } }], lost],
  ["a copied directory grows", [site("small"), site("large")], lost],
  ["a copied directory grows, without a record", [site("small"), upgrade, site("large")], lost],
  ["a copied directory changes", [site("small"), site("other")], []],
  ["a large directory stays large", [site("large"), site("large")], []],
  ["a large directory is mounted on the server", [site("large"), { ...site("large"), node: "n1" }], []],
  ["another configuration file", [config("a.conf"), config("b.conf")], []],
  ["another project has the volume's name", [uploads, { ...uploads, ...blog }], lost],
  ["another project has the volume's name, without a record", [uploads, upgrade, { ...uploads, ...blog }], lost],
  ["another project has the volume's key", [named, { ...named, ...blog }], []],
  ["a second copy of the project", [named, { ...named, namespace: "staging" }], []],
  ["a missing external volume", [bare, { ...named, volumes: "data: {external: true}" }], lost],
  ["a volume that becomes external", [named, { ...named, volumes: "data: {external: true, name: shop_data}" }], []],
  [
    "manifests with another claim",
    [{ manifests: [claim("a"), onClaim("db", "a")] }, { manifests: [claim("b"), onClaim("db", "b")] }],
    ["data:db/main:/data"],
  ],
  [
    "manifests without their claim",
    [{ manifests: [claim("a"), onClaim("db", "a")] }, { manifests: [workload("db")] }],
    ["data:db/main:/data"],
  ],
];

test.each(cases)("checks for data loss: %s", async (_, history, expected) => {
  expect(await hazardsAfter(history)).toEqual([...expected]);
});

test("adds a note if an anonymous volume is reused after compose down", async () => {
  expect((await planAfter([anonymous, down, anonymous])).notes).toEqual([expect.stringContaining("/data")]);
  expect((await planAfter([anonymous, anonymous])).notes).toEqual([]);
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
    const manifests = [claim("v"), onClaim("db", "v")];
    const history = namespaces.map((namespace) => ({ manifests, namespace, prunes: true }));
    expect((await planAfter(history, cluster)).hazards.map(({ id }) => id)).toEqual(expected);
  },
);
