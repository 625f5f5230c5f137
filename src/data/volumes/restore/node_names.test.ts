import { expect, test } from "bun:test";
import { gunzipSync, gzipSync } from "node:zlib";
import { fieldOf } from "../../../lib/record.ts";
import { deletedWithNodeNames, withNodeNames } from "./node_names.ts";

const templateOn = (node: string) => ({
  template: { spec: { containers: [], nodeSelector: { "kubernetes.io/hostname": node } } },
});
const mountsOn = (node: string) => [{ backing: { type: "hostPath", path: "/srv/data", node } }];
const annotated = (key: string, value: unknown) => ({ metadata: { annotations: { [key]: JSON.stringify(value) } } });
const rename = (object: Record<string, unknown>) => withNodeNames(object, () => ({ old: "new", new: "other" }));

test.each<[string, (node: string) => Record<string, unknown>]>([
  ["a Job", (node) => ({ spec: templateOn(node) })],
  ["a ControllerRevision", (node) => ({ data: { spec: templateOn(node) } })],
  [
    "an applied configuration",
    (node) => annotated("kubectl.kubernetes.io/last-applied-configuration", { spec: templateOn(node) }),
  ],
  ["a claim", (node) => ({ metadata: { annotations: { "volume.kubernetes.io/selected-node": node } } })],
  ["a stopped service", (node) => annotated("compose.wherry.io/last-images", { containers: [{ node }] })],
  [
    "an app's record",
    (node) => ({
      metadata: { labels: { "wherry.io/deployment-record": "compose" } },
      data: {
        "record.json": JSON.stringify({ services: [{ mounts: mountsOn(node) }] }),
        "releases.json": JSON.stringify([{ images: [{ node }] }]),
      },
    }),
  ],
  ["nothing in a user's ConfigMap", () => ({ data: { node: "old", "record.json": '{"node":"old"}' } })],
  ["nothing in a damaged release", () => ({ metadata: { labels: { "wherry.io/release-of": "shop" } }, data: {} })],
])("replaces a node's name once: %s", (_, objectOn) => {
  expect(rename(objectOn("old"))).toEqual(objectOn("new"));
});

test("replaces a node's name in a release, but not in its variables and files", () => {
  const contentOn = (node: string) => ({
    objects: [{ spec: templateOn(node) }, { data: { node: "old" } }],
    services: [{ mounts: mountsOn(node) }],
    definition: { origin: { node }, environment: { node: "old" } },
  });
  const { data } = rename({
    metadata: { labels: { "wherry.io/release-of": "shop" } },
    data: { "content.json.gz": gzipSync(JSON.stringify(contentOn("old"))).toString("base64") },
  });
  const json = gunzipSync(Buffer.from(String(fieldOf(data, "content.json.gz")), "base64"));
  expect(JSON.parse(json.toString())).toEqual(contentOn("new"));
});

test("replaces a node's name in a deleted volume once", () => {
  const volumeOn = (node: string) => ({
    ...annotated("wherry.io/example", { node, holder: node, service: "old" }),
    spec: { nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ values: [node] }] }] } } },
  });
  expect(deletedWithNodeNames(volumeOn("old"), () => ({ old: "new", new: "other" }))).toEqual(volumeOn("new"));
});
