import { expect, test } from "bun:test";
import { backupsOf, claimLosses, workloadLosses } from "./backup_settings.ts";

const exclude = "wherry.io/backup-exclude";
const skip = "wherry.io/backup-skip-mounts";
const include = "wherry.io/backup-mounts";

const claim = (annotations: object, volumeName = "pv") => ({
  metadata: { name: "data", annotations },
  spec: { volumeName },
});

test.each([
  ["a, b", "b,a", 0],
  ["a, b", "b", 1],
  ["/cache", "/cache/pages", 1],
  ["", "a", 1],
])("changing the patterns %p to %p", (before, after, count) => {
  expect(claimLosses(claim({ [exclude]: after }), claim({ [exclude]: before }))).toHaveLength(count);
});

test("a claim without a volume has nothing to lose", () => {
  const excluded = { "wherry.io/backup": "false" };
  expect(claimLosses(claim(excluded, ""), claim({}, ""))).toEqual([]);
  expect(claimLosses(claim(excluded), claim({}))).toEqual([
    expect.stringContaining("leave the volume data out of backups"),
  ]);
});

const compose = { "compose.wherry.io/project": "shop", "app.kubernetes.io/name": "web" };

function pod({ annotations = {}, labels = compose as object, path = "/srv/data", type = "", readOnly = false }) {
  const spec = {
    containers: [{ name: "web", volumeMounts: [{ name: "v", mountPath: "/data", readOnly }] }],
    volumes: [{ name: "v", hostPath: { path, type } }],
  };
  const object = { apiVersion: "v1", kind: "Pod", metadata: { name: "web", labels, annotations }, spec };
  return backupsOf(object, () => undefined) ?? expect.unreachable();
}

const skipped = { annotations: { [skip]: "/data" } };
const requested = { annotations: { [include]: "/data" } };

test.each([
  ["skips the path", {}, skipped, 1],
  ["calls it a socket", {}, { type: "Socket" }, 1],
  ["loses its service's labels", {}, { labels: {} }, 1],
  ["no longer requests a host path", { ...requested, labels: {} }, { labels: {} }, 1],
  ["no longer requests a read-only mount", { ...requested, readOnly: true }, { readOnly: true }, 1],
  ["skips a new mount inside the path", {}, { ...skipped, path: "/srv/data/photos" }, 1],
  ["skips a new path", {}, { ...skipped, path: "/srv/other" }, 0],
  ["stops writing to the path", {}, { readOnly: true }, 1],
  ["stops writing to a path that it requests", {}, { ...requested, readOnly: true }, 0],
  ["starts writing to the path", { readOnly: true }, {}, 0],
  ["stops skipping a part of it", skipped, { annotations: { [exclude]: "*.tmp" } }, 1],
])("a pod that %s", (_, before, after, count) => {
  const own = pod(before);
  expect(workloadLosses(pod(after), own, { others: [own], past: [], isService: false })).toHaveLength(count);
});

test("another pod may repeat a path's exclusion, but not add one", () => {
  const lossesBeside = (other: object) =>
    workloadLosses(pod(skipped), undefined, { others: [pod(other)], past: [], isService: false });
  expect([lossesBeside(skipped), lossesBeside({})]).toEqual([
    [],
    [expect.stringContaining("leave /srv/data out of backups")],
  ]);
});
