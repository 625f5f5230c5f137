/**
 * Tests that stored objects stay usable across Kubernetes versions. A field may be behind a disabled feature gate, or a
 * validation rule or default may have been added after the object was stored.
 */
import { describe, expect, test } from "bun:test";
import { rejectionOf, TestCluster, valueAt } from "./cluster.test_support.ts";
import type { ApiObject } from "./object.ts";
import { decodeStored, encodeStored } from "./storage/stored_value.ts";
import { patchedObject } from "./verbs/patch.ts";

const mergePatchType = "application/merge-patch+json";
const metadata = { name: "a" };
const containers = [{ name: "main", image: "nginx" }];
const strictOptions = { query: { fieldValidation: "Strict" } };
/** Marks a create as a restore from a backup. */
const restoreOptions = { query: { restored: "true" } };
const messageOf = async (request: Promise<unknown>) => (await rejectionOf(request)).message;

describe("a field behind a disabled feature gate", () => {
  const volumes = [{ name: "v", emptyDir: { mode: 0o700 } }];
  const spec = { containers, volumes, automountServiceAccountToken: false };
  const pod = { apiVersion: "v1", kind: "Pod", metadata, spec };
  const warning =
    "spec.volumes[0].emptyDir.mode is ignored: its feature gate EmptyDirVolumeMode is off, as in Kubernetes by default";

  test("is dropped with a warning by create, patch and apply, also with strict validation", async () => {
    const cluster = await TestCluster.started();
    const applyOptions = { name: "a", patchType: "application/apply-patch+yaml", query: { fieldManager: "test" } };
    for (const { object, warnings } of [
      await cluster.send("create", "pods", strictOptions, pod),
      await cluster.send(
        "patch",
        "pods",
        { ...strictOptions, name: "a", patchType: mergePatchType },
        { spec: { volumes } },
      ),
      await cluster.send("patch", "pods", applyOptions, pod),
    ]) {
      expect(valueAt(object, "spec.volumes.0.emptyDir")).toEqual({});
      expect(warnings).toEqual([warning]);
      expect(JSON.stringify(object)).not.toContain("f:mode");
    }
  });

  test("must still have the right type", async () => {
    const cluster = await TestCluster.started();
    const wrong = { metadata, spec: { containers, volumes: [{ name: "v", emptyDir: { mode: "rwx" } }] } };
    expect(await messageOf(cluster.create("pods", wrong))).toContain("cannot unmarshal string");
  });
});

describe("a validation rule that is newer than stored objects", () => {
  const policy = (...cidrs: string[]) => ({
    metadata,
    spec: { podSelector: {}, ingress: [{ from: cidrs.map((cidr) => ({ ipBlock: { cidr } })) }] },
  });
  const resizePolicy = [{ resourceName: "cpu", restartPolicy: "RestartContainer" }];
  const podSpecWithProjection = (source: object) => ({
    containers,
    volumes: [{ name: "v", projected: { sources: [source] } }],
  });
  const cases = [
    ["networkpolicies", policy("10.0.0.1/8").spec, "must not have bits set beyond the prefix length"],
    ["services", { ports: [{ port: 80 }], externalIPs: ["::ffff:192.0.2.1"] }, "must not be an IPv4-mapped"],
    ["pods", { containers, hostAliases: [{ ip: "::ffff:192.0.2.1", hostnames: ["a"] }] }, "must not be an IPv4-mapped"],
    [
      "pods",
      { containers, initContainers: [{ name: "init", image: "a", resizePolicy }] },
      "non-sidecar initContainers",
    ],
    [
      "jobs",
      { template: { spec: { containers, restartPolicy: "Never", volumes: [{ name: "v", image: {} }] } } },
      "image.reference: Required value",
    ],
    [
      "pods",
      podSpecWithProjection({ podCertificate: { signerName: "mesh", keyType: "ED25519", keyPath: "k" } }),
      "signerName",
    ],
    ["pods", podSpecWithProjection({ clusterTrustBundle: { path: "ca" } }), "either name or signerName"],
  ] as const;

  test.each(cases)(
    "rejects new %s, but allows a restore or an unrelated update (case %#)",
    async (plural, spec, message) => {
      const cluster = await TestCluster.started();
      expect(await messageOf(cluster.create(plural, { metadata, spec }))).toContain(message);
      await cluster.create(plural, { metadata, spec }, restoreOptions);
      const patched = await cluster.patch(plural, "a", mergePatchType, { metadata: { labels: { a: "b" } } });
      expect(valueAt(patched, "metadata.labels.a")).toBe("b");
    },
  );

  test("allows an existing invalid value to move within a list, but rejects a new one", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("networkpolicies", policy("10.0.0.1/8"), restoreOptions);
    await cluster.update("networkpolicies", "a", policy("192.0.2.0/24", "10.0.0.1/8"));
    const message = await messageOf(cluster.update("networkpolicies", "a", policy("10.0.0.1/8", "10.0.0.2/8")));
    expect([message.includes("10.0.0.1/8"), message.includes("10.0.0.2/8")]).toEqual([false, true]);
  });

  test("rejects a file path outside its volume, even in a restore", async () => {
    const cluster = await TestCluster.started();
    const spec = podSpecWithProjection({ clusterTrustBundle: { name: "a", path: "../ca" } });
    expect(await messageOf(cluster.create("pods", { metadata, spec }, restoreOptions))).toContain(
      "must not contain '..'",
    );
  });

  test("is not applied to pods that a controller creates, whereas an older rule applies even to a restore", async () => {
    const cluster = await TestCluster.started();
    const ownerReferences = [{ apiVersion: "apps/v1", kind: "ReplicaSet", name: "a", uid: "u", controller: true }];
    await cluster.create("pods", { metadata: { ...metadata, ownerReferences }, spec: cases[3][1] });
    expect(await messageOf(cluster.create("networkpolicies", policy("ten"), restoreOptions))).toContain("valid CIDR");
  });
});

describe("fields that an earlier release does not know", () => {
  const roundTrip = (object: ApiObject) => {
    const value = encodeStored(object);
    return { text: new TextDecoder().decode(value), read: decodeStored("key", value, 1) };
  };
  const storageGroupFields = { apiVersion: "storage.k8s.io/v1", metadata };

  test("are omitted from the store if they have their default value, and are defaulted on read", () => {
    const driver = roundTrip({
      ...storageGroupFields,
      kind: "CSIDriver",
      spec: { preventPodSchedulingIfMissing: false },
    });
    expect(driver.text).not.toContain("prevent");
    expect(driver.read.spec).toEqual({ preventPodSchedulingIfMissing: false });
    const node = roundTrip({ ...storageGroupFields, kind: "CSINode", spec: { drivers: [] }, status: {} });
    expect(node.text).not.toContain("status");
    expect(node.read.status).toEqual({});
  });

  test("are stored if a client has set them", () => {
    const driver = roundTrip({
      ...storageGroupFields,
      kind: "CSIDriver",
      spec: { preventPodSchedulingIfMissing: true },
    });
    expect(driver.read.spec).toEqual({ preventPodSchedulingIfMissing: true });
  });
});

test("a strict patch rejects unknown fields from the client, but tolerates unknown fields stored by a newer release", () => {
  const kind = new TestCluster().kinds.byKind("v1", "ConfigMap");
  if (kind === undefined) throw new Error("ConfigMaps are not served");
  const old = decodeStored("key", encodeStored({ apiVersion: "v1", kind: "ConfigMap", metadata, future: 1 }), 1);
  const patch = (body: unknown) =>
    patchedObject(kind, old, { type: mergePatchType, body, fieldValidation: "Strict", decodeProblems: [] }, []);
  expect(patch({ data: { a: "b" } })).toEqual({ apiVersion: "v1", kind: "ConfigMap", metadata, data: { a: "b" } });
  expect(() => patch({ typo: 1 })).toThrow(/unknown field \\?"typo/);
});
