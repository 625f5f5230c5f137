import { describe, expect, test } from "bun:test";
import { problemsOnCreate, problemsOnUpdate, storedObject } from "../machinery/validation.test_support.ts";
import { persistentVolumeKind } from "./persistent_volume.ts";
import { persistentVolumeClaimKind } from "./persistent_volume_claim.ts";
import { replicationControllerKind } from "./replication_controller.ts";

type Fields = Record<string, unknown>;
const nfs = { server: "nas", path: "/srv" };
const volume = (spec: Fields = { nfs }) => ({
  spec: { capacity: { storage: "1Gi" }, accessModes: ["ReadWriteMany"], ...spec },
});
const claim = (spec: Fields = {}, storage = "1Gi") => ({
  spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage } }, ...spec },
});

describe("a PersistentVolume", () => {
  test("defaults to the Retain policy and the Pending phase", () => {
    const { spec, status } = storedObject(persistentVolumeKind, volume());
    expect(spec).toMatchObject({ persistentVolumeReclaimPolicy: "Retain", volumeMode: "Filesystem" });
    expect(status.phase).toBe("Pending");
  });

  const cases: [string, Fields, string[]][] = [
    ["no source", {}, ["spec: Required value: must specify a volume type"]],
    [
      "two sources",
      { nfs, hostPath: { path: "/x" } },
      ["spec.hostPath: Forbidden: may not specify more than 1 volume type"],
    ],
    ["an incomplete source", { nfs: { server: "nas" } }, ["spec.nfs.path: Required value"]],
    [
      "a local source but no node affinity",
      { local: { path: "/x" } },
      ["spec.nodeAffinity: Required value: Local volume requires node affinity"],
    ],
    [
      "no storage capacity and conflicting access modes",
      { nfs, capacity: { cpu: "1" }, accessModes: ["ReadWriteOncePod", "ReadOnlyMany"] },
      [
        "spec.accessModes: Forbidden: may not use ReadWriteOncePod with other access modes",
        'spec.capacity: Unsupported value: {"cpu":"1"}: supported values: "storage"',
      ],
    ],
  ];
  for (const [name, spec, problems] of cases)
    test(`with ${name} is rejected`, () =>
      expect(problemsOnCreate(persistentVolumeKind, volume(spec))).toEqual(problems));

  test("records the time of a phase change", () => {
    const old = storedObject(persistentVolumeKind, volume());
    const update = { ...volume(), status: { phase: "Available" } };
    const nowMs = Date.parse("2026-11-23T22:00:00Z");
    persistentVolumeKind.prepareForStatusUpdate?.(update, old, nowMs);
    expect(update.status).toMatchObject({ lastPhaseTransitionTime: "2026-11-23T22:00:00Z" });
  });

  test("may change its class and capacity, but not its source", () => {
    const bigger = volume({ nfs, capacity: { storage: "2Gi" }, storageClassName: "fast" });
    expect(problemsOnUpdate(persistentVolumeKind, volume(), bigger)).toEqual([]);
    const [problem] = problemsOnUpdate(persistentVolumeKind, volume(), volume({ nfs: { ...nfs, path: "/other" } }));
    expect(problem).toStartWith(
      "spec.persistentvolumesource: Forbidden: spec.persistentvolumesource is immutable after creation",
    );
  });
});

describe("a PersistentVolumeClaim", () => {
  test("requires a size and an access mode", () => {
    expect(problemsOnCreate(persistentVolumeClaimKind, claim())).toEqual([]);
    expect(problemsOnCreate(persistentVolumeClaimKind, { spec: {} })).toEqual([
      "spec.accessModes: Required value: at least 1 access mode is required",
      "spec.resources[storage]: Required value",
    ]);
  });

  test("keeps dataSource and dataSourceRef in sync", () => {
    const dataSource = { kind: "PersistentVolumeClaim", name: "old" };
    expect(storedObject(persistentVolumeClaimKind, claim({ dataSource })).spec.dataSourceRef).toEqual(dataSource);
    expect(storedObject(persistentVolumeClaimKind, claim({ dataSourceRef: dataSource })).spec.dataSource).toEqual(
      dataSource,
    );
  });

  test("can set volumeName only once, and cannot be resized before it is bound", () => {
    const update = (before: Fields, after: Fields) => problemsOnUpdate(persistentVolumeClaimKind, before, after);
    expect(update(claim(), claim({ volumeName: "disk-1" }))).toEqual([]);
    expect(update(claim({ volumeName: "disk-1" }), claim({ volumeName: "disk-2" }))).toHaveLength(1);
    const [problem] = update(claim(), claim({}, "2Gi"));
    expect(problem).toStartWith(
      "spec: Forbidden: spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims",
    );
  });
});

test("a ReplicationController without a selector takes the template's labels", () => {
  const template = { metadata: { labels: { app: "web" } }, spec: { containers: [{ name: "a", image: "nginx" }] } };
  const { spec, metadata } = storedObject(replicationControllerKind, { spec: { template } });
  expect(spec.selector).toEqual({ app: "web" });
  expect(metadata.labels).toEqual({ app: "web" });
  expect(problemsOnCreate(replicationControllerKind, { spec: { template, selector: { app: "db" } } })).toEqual([
    'spec.template.metadata.labels: Invalid value: {"app":"web"}: `selector` does not match template `labels`',
  ]);
});
