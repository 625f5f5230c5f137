import { expect, test } from "bun:test";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { imageCopyProblemAnnotation } from "../../wherry_api/deploy/exact_images.ts";
import { onceForEachApp } from "./by_app.ts";
import type { Finding } from "./finding.ts";
import { imageCopyFindings } from "./findings/image_copy_findings.ts";

const node = (name: string, status: string) => ({
  metadata: { name, annotations: { [imageCopyProblemAnnotation]: "postgres:17" } },
  status: { conditions: [{ type: "Ready", status }] },
});
const pod = (service: string) => ({
  metadata: {
    namespace: "shop",
    labels: { [composeProjectLabel]: "shop", "pod-template-hash": "1a" },
    ownerReferences: [{ name: `${service}-1a` }],
  },
  spec: { nodeName: "n2", volumes: [{ persistentVolumeClaim: { claimName: `${service}-data` } }] },
  status: { phase: "Running" },
});
const finding = (id: Finding["id"], name: string, fields: Partial<Finding> = {}): Finding => ({
  id,
  about: `shop/${name}`,
  severity: "medium",
  risk: "",
  command: "",
  autoFixable: false,
  finding: `the volume shop/${name}: ${id}`,
  subjects: { data: `the volume shop/${name}` },
  ...fields,
});
const down = (name: string) =>
  finding("AppDown", name, { finding: `${name} is down`, severity: "high", isOutage: true });
const reduce = (status: string, ...findings: Finding[]) =>
  onceForEachApp(findings, { nodes: [node("n2", status)], pods: [pod("db"), pod("web")] } as never);

test("services share a finding only if a lost server explains them", () => {
  expect(reduce("Unknown", down("db"), down("web"))).toMatchObject([{ finding: "db is down. Also failing: web" }]);
  expect(reduce("True", down("db"), down("web"))).toHaveLength(2);
});

test.each([
  [false, true],
  [true, undefined],
])("a lost volume stands for its app, and is urgent unless it fails over: %s", (endsByItself, isOutage) => {
  const lost = finding("VolumeOnLostNode", "db-data", { endsByItself });
  const all = reduce("Unknown", down("web"), finding("VolumeBehind", "web-data"), lost);
  expect(all).toMatchObject([{ id: "VolumeOnLostNode", about: "shop/db-data", severity: "high" }]);
  expect(all[0]?.isOutage).toBe(isOutage);
});

test("an app's standby has one finding, and a claim of no app keeps its own", () => {
  const behind = ["web-data", "db-data", "other"].map((name) => finding("VolumeBehind", name));
  expect(reduce("True", ...behind).map((one) => one.finding)).toEqual([
    "the data of shop (db-data and web-data): VolumeBehind",
    "the volume shop/other: VolumeBehind",
  ]);
  const ids = reduce("True", ...behind.slice(0, 2), finding("AppUnprotected", "db-data")).map(({ id }) => id);
  expect(ids).toEqual(["AppUnprotected"]);
});

test("the notice of lost writes stands for the app's kept data, which otherwise stays as it is", () => {
  const kept = ["db-data on n1", "web-data on n1, n2"].map((about) => finding("VolumeDataKept", about));
  expect(reduce("True", ...kept)).toEqual(kept);
  expect(reduce("True", ...kept, finding("LostWritesKept", "db-data"))).toMatchObject([
    { finding: "the data of shop (db-data): LostWritesKept" },
  ]);
});

test("a lost server gets no finding about the images that it could not fetch", () => {
  const findings = imageCopyFindings([node("n1", "True"), node("n2", "Unknown")] as never);
  expect(findings.map(({ about }) => about)).toEqual(["n1"]);
});

test("the app takes the place of the subjects that a finding names", () => {
  const fields = { finding: "its files are gone", risk: "db-1 stops", subjects: { data: "its files", users: "db-1" } };
  expect(reduce("Unknown", finding("VolumeOnLostNode", "db-data", fields))).toMatchObject([
    { finding: "the data of shop (db-data) are gone", risk: "shop stops" },
  ]);
});
