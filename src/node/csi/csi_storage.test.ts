import { afterEach, expect, test } from "bun:test";
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import type { Volume } from "../../kinds/core/pod/volume.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { type CSIDriverSpec, csiDriverKind } from "../../kinds/storage/csi_driver.ts";
import { inlineVolumeHandle } from "../../kinds/storage/csi_names.ts";
import { csiNodeKind } from "../../kinds/storage/csi_node.ts";
import { TestNode } from "../kubelet.test_support.ts";
import { DriverOnNode, type DriverOptions } from "./csi_driver.test_support.ts";

let node: TestNode;
afterEach(() => node.stop());

const runToCompletion = <T>(promise: Promise<T>) => node.clock.complete(promise, 1000);

/** Starts a node, creates the CSIDriver object and registers the driver. */
async function startNodeWithDriver(
  spec: CSIDriverSpec = { attachRequired: false },
  options: Omit<DriverOptions, "mounts" | "clock"> = {},
): Promise<DriverOnNode> {
  node = new TestNode();
  node.start();
  await node.until(() => node.nodeReady(), "a ready node");
  const driver = new DriverOnNode(node, options);
  await runToCompletion(node.client.create(csiDriverKind, { metadata: { name: driver.name }, spec }));
  driver.start();
  await node.until(() => driver.registrationStatuses.length > 0, "the driver");
  return driver;
}

type VolumeSpec = NonNullable<PersistentVolume["spec"]>;

/** Creates a claim that is bound to a volume with the same name. */
async function createBoundClaim(
  name: string,
  source: Partial<VolumeSpec["csi"]> = {},
  specOverrides: Partial<VolumeSpec> = {},
) {
  const csi = { driver: "boats.example.com", volumeHandle: `handle-${name}`, ...source };
  const claimKey = { namespace: "default", name };
  const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } }, volumeName: name };
  const claim = await runToCompletion(node.client.create(persistentVolumeClaimKind, { metadata: claimKey, spec }));
  const claimRef = { ...claimKey, uid: claim.metadata.uid };
  const volume = { accessModes: ["ReadWriteOnce"], ...specOverrides, csi, claimRef };
  await runToCompletion(node.client.create(persistentVolumeKind, { metadata: { name }, spec: volume }));
  await runToCompletion(
    node.client.updateStatus(persistentVolumeClaimKind, { ...mutableCopy(claim), status: { phase: "Bound" } }),
  );
}

const claimVolume = (name: string): Volume => ({ name: "v", persistentVolumeClaim: { claimName: name } });

async function createPod(name: string, volume: Volume, spec: Partial<PodSpec> = {}): Promise<string> {
  const containers = [{ name: "main", image: "nginx", volumeMounts: [{ name: volume.name, mountPath: "/v" }] }];
  return node.createPod(name, { containers, volumes: [volume], ...spec });
}

const waitForEvent = (pod: string, text: string) =>
  node.until(() => node.events(pod).some((event) => event.includes(text)), text);
const calledMethods = (driver: DriverOnNode) => driver.calls.map(({ method }) => method);

test("a volume is staged once per node, and published for each pod that uses it", async () => {
  const driver = await startNodeWithDriver();
  await createBoundClaim(
    "data",
    { fsType: "ext4", volumeAttributes: { deck: "lower" } },
    { mountOptions: ["noatime"] },
  );
  const uid = await createPod("one", claimVolume("data"));
  await node.until(() => node.isReady("one"), "a ready pod");
  // The directory's name is the SHA-256 of the volume handle.
  const hash = "85f0971b5a2a1eca4229d46364a426fa1ab6f54a174e6f3b654e0a45a3bb1a58";
  const stagingTargetPath = `/var/lib/kubelet/plugins/kubernetes.io/csi/boats.example.com/${hash}/globalmount`;
  const [staged, published] = driver.calls;
  const volumeCapability = {
    block: undefined,
    mount: { fsType: "ext4", mountFlags: ["noatime"], volumeMountGroup: "" },
    accessMode: { mode: 1 },
  };
  const common = {
    stagingTargetPath,
    volumeId: "handle-data",
    publishContext: [],
    secrets: [],
    volumeContext: [{ key: "deck", value: "lower" }],
    volumeCapability,
  };
  expect(staged?.request).toEqual(common);
  const target = `/var/lib/kubelet/pods/${uid}/volumes/kubernetes.io~csi/data/mount`;
  expect(published?.request).toEqual({ ...common, targetPath: target, readonly: false });
  const main = [...node.docker.containers.values()].find(({ config }) => config.name === "main");
  expect(main?.config.mounts.find(({ containerPath }) => containerPath === "/v")?.hostPath).toBe(
    `/data/kubelet/pods/${uid}/volumes/kubernetes.io~csi/data/mount`,
  );

  await createPod("two", claimVolume("data"));
  await node.until(() => node.isReady("two"), "another ready pod");
  await node.deletePod("one");
  expect(calledMethods(driver)).toEqual(["stageVolume", "publishVolume", "publishVolume", "unpublishVolume"]);
  expect(node.files.mounts.size).toBe(2);
  await node.deletePod("two");
  expect(calledMethods(driver).slice(4)).toEqual(["unpublishVolume", "unstageVolume"]);
  expect(node.files.mounts.size).toBe(0);
  expect(await node.files.list("/data/kubelet/pods")).toEqual([]);
});

test("a driver receives the access mode, pod info, secrets and tokens", async () => {
  const tokenRequests = [{ audience: "harbour", expirationSeconds: 900 }];
  const driver = await startNodeWithDriver(
    { attachRequired: false, podInfoOnMount: true, tokenRequests },
    { capabilities: ["stageUnstageVolume", "singleNodeMultiWriter", "volumeMountGroup"] },
  );
  for (const name of ["staging", "publishing"]) {
    const data = { password: Buffer.from(name).toString("base64") };
    await runToCompletion(node.client.create(secretKind, { metadata: { namespace: "default", name }, data }));
  }
  const secret = (name: string) => ({ namespace: "default", name });
  await createBoundClaim(
    "data",
    { nodeStageSecretRef: secret("staging"), nodePublishSecretRef: secret("publishing") },
    { accessModes: ["ReadWriteOncePod"] },
  );
  const volume = { name: "v", persistentVolumeClaim: { claimName: "data", readOnly: true } };
  const uid = await createPod("one", volume, { serviceAccountName: "sailor", securityContext: { fsGroup: 70 } });
  await node.until(() => node.isReady("one"), "a ready pod");
  const [staged, published] = driver.calls.map(({ request }) => request);
  expect(staged?.secrets).toEqual([{ key: "password", value: "staging" }]);
  expect(staged?.volumeCapability).toMatchObject({ mount: { volumeMountGroup: "70" }, accessMode: { mode: 6 } });
  expect(published).toMatchObject({ secrets: [{ key: "password", value: "publishing" }], readonly: true });
  const context = published?.volumeContext;
  const contextValue = (name: string): unknown =>
    Array.isArray(context) && context.find(({ key }) => key === `csi.storage.k8s.io/${name}`)?.value;
  expect([contextValue("pod.name"), contextValue("pod.namespace"), contextValue("pod.uid")]).toEqual([
    "one",
    "default",
    uid,
  ]);
  expect([contextValue("serviceAccount.name"), contextValue("ephemeral")]).toEqual(["sailor", "false"]);
  expect(JSON.parse(String(contextValue("serviceAccount.tokens")))).toEqual({
    harbour: { token: "token-of-sailor", expirationTimestamp: expect.any(String) },
  });
  // The kubelet does not apply the fsGroup, because a driver with the volumeMountGroup capability does that itself.
  expect(node.files.fsGroups.size).toBe(0);
});

test.each([
  ["ReadWriteOnceWithFSType", "ext4", ["ReadWriteOnce"], true],
  ["ReadWriteOnceWithFSType", "", ["ReadWriteOnce"], false],
  ["ReadWriteOnceWithFSType", "ext4", ["ReadWriteMany"], false],
  ["File", "", ["ReadWriteMany"], true],
  ["None", "ext4", ["ReadWriteOnce"], false],
])(
  "applies the fsGroup according to fsGroupPolicy %s, fsType '%s' and access modes %p (applied: %p)",
  async (policy, type, modes, isApplied) => {
    await startNodeWithDriver({ attachRequired: false, fsGroupPolicy: policy }, { capabilities: [] });
    await createBoundClaim("data", { fsType: type }, { accessModes: modes });
    const uid = await createPod("one", claimVolume("data"), { securityContext: { fsGroup: 70 } });
    await node.until(() => node.isReady("one"), "a ready pod");
    const path = `/data/kubelet/pods/${uid}/volumes/kubernetes.io~csi/data/mount`;
    expect([...node.files.fsGroups]).toEqual(isApplied ? [[path, 70]] : []);
  },
);

test("an inline volume is published and unpublished with its pod, without staging", async () => {
  const driver = await startNodeWithDriver({ volumeLifecycleModes: ["Ephemeral"], podInfoOnMount: true });
  const csi = { driver: driver.name, volumeAttributes: { size: "1" }, readOnly: true };
  const uid = await createPod("one", { name: "scratch", csi });
  await node.until(() => node.isReady("one"), "a ready pod");
  expect(calledMethods(driver)).toEqual(["publishVolume"]);
  expect(driver.calls[0]?.request).toMatchObject({
    volumeId: inlineVolumeHandle(uid, "scratch"),
    stagingTargetPath: "",
    readonly: true,
    targetPath: `/var/lib/kubelet/pods/${uid}/volumes/kubernetes.io~csi/scratch/mount`,
  });
  await node.deletePod("one");
  expect(calledMethods(driver)).toEqual(["publishVolume", "unpublishVolume"]);
});

test("if a volume's driver is not registered, the pod gets a FailedMount event and can be deleted immediately", async () => {
  const driver = await startNodeWithDriver({ attachRequired: false, volumeLifecycleModes: ["Persistent"] });
  driver.stop();
  await node.until(() => node.api.stored(csiNodeKind)[0]?.spec.drivers?.length === 0, "the driver's deregistration");
  await createBoundClaim("data");
  await createPod("one", claimVolume("data"));
  const problem = "driver name boats.example.com not found in the list of registered CSI drivers";
  const mountDevicePrefix = "kubernetes.io/csi: attacher.MountDevice failed to create newCsiDriverClient";
  await waitForEvent(
    "one",
    `Warning FailedMount: MountVolume.MountDevice failed for volume "data" : ${mountDevicePrefix}: ${problem}`,
  );
  await createPod("two", { name: "scratch", csi: { driver: driver.name } });
  const setUpPrefix = "kubernetes.io/csi: mounter.SetUpAt failed to get CSI client";
  await waitForEvent(
    "two",
    `Warning FailedMount: MountVolume.SetUp failed for volume "scratch" : ${setUpPrefix}: ${problem}`,
  );
  await node.deletePod("one");
  driver.start();
  const modeError =
    'failed to check volume lifecycle mode: volume mode "Ephemeral" not supported by driver boats.example.com';
  await waitForEvent("two", `SetUpAt ${modeError} (only supports ["Persistent"])`);
});

test("a driver's error is reported verbatim, and the call is retried until it succeeds", async () => {
  const driver = await startNodeWithDriver();
  driver.failingMethods.set("stageVolume", "the hold is full");
  await createBoundClaim("data");
  await createPod("one", claimVolume("data"));
  const problem = "rpc error: code = Internal desc = the hold is full";
  await waitForEvent("one", `Warning FailedMount: MountVolume.MountDevice failed for volume "data" : ${problem}`);
  driver.failingMethods.clear();
  driver.failingMethods.set("publishVolume", "no rope");
  await waitForEvent("one", 'MountVolume.SetUp failed for volume "data" : rpc error: code = Internal desc = no rope');
  driver.failingMethods.clear();
  driver.delayMs = 20_000;
  await node.until(() => node.isReady("one"), "a ready pod", 120_000);
});

test("after a kubelet restart, a deleted pod's volume stays mounted until the driver registers again", async () => {
  const driver = await startNodeWithDriver();
  await createBoundClaim("data");
  const uid = await createPod("one", claimVolume("data"));
  await node.until(() => node.isReady("one"), "a ready pod");
  await node.stop();
  driver.stop();
  node.start();
  await node.until(() => node.nodeReady(), "a ready node");
  await runToCompletion(node.client.delete(podKind, { namespace: "default", name: "one" }));
  await node.clock.advance(60_000);
  // The pod must remain, because its volume is still mounted and no other node may use it yet.
  expect(node.pod("one")).toBeDefined();
  expect(node.files.mounts.size).toBe(2);
  driver.start();
  await node.until(() => node.pod("one") === undefined, "the pod's deletion", 120_000);
  expect(node.files.mounts.size).toBe(0);
  await node.clock.advance(1000);
  expect(await node.files.list("/data/kubelet/pods")).not.toContain(uid);
});

test("a pod's directory is removed even if the driver returns NotFound for its volume", async () => {
  const driver = await startNodeWithDriver();
  await createBoundClaim("data");
  await createPod("one", claimVolume("data"));
  await node.until(() => node.isReady("one"), "a ready pod");
  for (const method of ["unpublishVolume", "unstageVolume"] as const) driver.failingMethods.set(method, "notFound");
  await node.deletePod("one");
  expect(await node.files.list("/data/kubelet/pods")).toEqual([]);
  expect(node.files.mounts.size).toBe(0);
});

test("an expanded volume is resized on the node while its pod runs", async () => {
  const driver = await startNodeWithDriver(
    { attachRequired: false },
    { capabilities: ["stageUnstageVolume", "expandVolume"] },
  );
  await createBoundClaim("data", {}, { capacity: { storage: "1Gi" } });
  await createPod("one", claimVolume("data"));
  await node.until(() => node.isReady("one"), "a ready pod");
  const volume = mutableCopy(await runToCompletion(node.client.get(persistentVolumeKind, { name: "data" })));
  const capacity = { storage: "2Gi" };
  await runToCompletion(node.client.update(persistentVolumeKind, { ...volume, spec: { ...volume.spec, capacity } }));
  const claimKey = { namespace: "default", name: "data" };
  const claim = mutableCopy(await runToCompletion(node.client.get(persistentVolumeClaimKind, claimKey)));
  const status = {
    phase: "Bound",
    capacity: { storage: "1Gi" },
    conditions: [{ type: "FileSystemResizePending", status: "True" }],
    allocatedResourceStatuses: { storage: "NodeResizePending" },
  };
  driver.failingMethods.set("expandVolume", "it leaks");
  await runToCompletion(node.client.updateStatus(persistentVolumeClaimKind, { ...claim, status }));
  const failureEventPrefix = 'Warning VolumeResizeFailed: MountVolume.NodeExpandVolume failed for volume "data" : ';
  await node.until(
    () => node.events("one").some((event) => event.startsWith(failureEventPrefix)),
    "the failure",
    120_000,
  );
  driver.failingMethods.clear();
  const successEvent =
    'Normal FileSystemResizeSuccessful: MountVolume.NodeExpandVolume succeeded for volume "data" boat';
  await node.until(() => node.events("one").includes(successEvent), "the new size", 120_000);
  expect(driver.calls.at(-1)?.request).toMatchObject({ capacityRange: { requiredBytes: 2 ** 31 } });
  const claimStatus = node.api.stored(persistentVolumeClaimKind)[0]?.status;
  expect(claimStatus).toEqual({ phase: "Bound", capacity });
  const calls = driver.callCount("expandVolume");
  await node.clock.advance(300_000);
  expect(driver.callCount("expandVolume")).toBe(calls);
});

test("a mounted volume is republished periodically if the driver sets requiresRepublish", async () => {
  const driver = await startNodeWithDriver({
    attachRequired: false,
    requiresRepublish: true,
    tokenRequests: [{ audience: "harbour" }],
  });
  await createBoundClaim("data");
  await createPod("one", claimVolume("data"));
  await node.until(() => node.isReady("one"), "a ready pod");
  await node.until(() => driver.callCount("publishVolume") >= 3, "two more calls", 180_000);
  expect(driver.callCount("stageVolume")).toBe(1);
});

test("a Block volume appears as a device in the container", async () => {
  const driver = await startNodeWithDriver();
  await createBoundClaim("disk", {}, { volumeMode: "Block" });
  const containers = [{ name: "main", image: "nginx", volumeDevices: [{ name: "v", devicePath: "/dev/xvda" }] }];
  const uid = await node.createPod("one", { containers, volumes: [claimVolume("disk")] });
  await node.until(() => node.isReady("one"), "a ready pod");
  const base = "/kubelet/plugins/kubernetes.io/csi/volumeDevices";
  expect(driver.calls.map(({ request }) => request)).toMatchObject([
    { stagingTargetPath: `/var/lib${base}/staging/disk`, volumeCapability: { block: {}, mount: undefined } },
    { targetPath: `/var/lib${base}/publish/disk/${uid}`, volumeCapability: { block: {}, mount: undefined } },
  ]);
  const main = [...node.docker.containers.values()].find(({ config }) => config.name === "main");
  expect(main?.config.devices).toEqual([{ hostPath: `/data${base}/publish/disk/${uid}`, containerPath: "/dev/xvda" }]);
  await node.deletePod("one");
  expect(calledMethods(driver)).toEqual(["stageVolume", "publishVolume", "unpublishVolume", "unstageVolume"]);
});

test("the stats summary has the volume usage that the driver reports", async () => {
  await startNodeWithDriver({ attachRequired: false }, { capabilities: ["getVolumeStats"] });
  await createBoundClaim("data");
  await createPod("one", claimVolume("data"));
  await node.until(() => node.isReady("one"), "a ready pod");
  const response = await runToCompletion((async () => node.kubelet?.requestHandler.serve("GET", "/stats/summary"))());
  const summary = JSON.parse(await new Response(response?.body).text());
  const [volume] = summary.pods[0].volume.filter(({ pvcRef }: { pvcRef?: object }) => pvcRef !== undefined);
  expect(volume).toMatchObject({ capacityBytes: 100, usedBytes: 40, availableBytes: 60, pvcRef: { name: "data" } });
});
