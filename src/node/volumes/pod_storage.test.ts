import { afterEach, expect, spyOn, test } from "bun:test";
import { sleep } from "../../env/clock.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import type { Volume } from "../../kinds/core/pod/volume.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { TestNode } from "../kubelet.test_support.ts";
import { isLocalVolumeInUse } from "./local_storage.ts";

let node: TestNode;
afterEach(() => node.stop());

async function startNode(): Promise<void> {
  node = new TestNode();
  node.start();
  await node.until(() => node.nodeReady(), "a ready node");
}

const dataClaimRef = { namespace: "default", name: "data" };
const claimVolume: Volume = { name: "v", persistentVolumeClaim: { claimName: "data" } };
const containerWithMount = { name: "main", image: "nginx", volumeMounts: [{ name: "v", mountPath: "/v" }] };

/** Creates the claim "data", bound to a volume with this source. */
async function createBoundClaim(
  source: PersistentVolume["spec"],
  annotations: Record<string, string> = {},
): Promise<void> {
  const { client, clock } = node;
  const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } }, volumeName: "pv" };
  const claim = await clock.complete(client.create(persistentVolumeClaimKind, { metadata: dataClaimRef, spec }), 1000);
  const claimRef = { ...dataClaimRef, uid: claim.metadata.uid };
  const volume = { metadata: { name: "pv", annotations }, spec: { ...source, claimRef } };
  await clock.complete(client.create(persistentVolumeKind, volume), 1000);
  const bound = { ...mutableCopy(claim), status: { phase: "Bound" } };
  await clock.complete(client.updateStatus(persistentVolumeClaimKind, bound), 1000);
}

const mainContainerMount = () => {
  const main = [...node.docker.containers.values()].find(({ config }) => config.name === "main");
  return main?.config.mounts.find(({ containerPath }) => containerPath === "/v");
};

test("a claim's directory is mounted, and its contents outlive the pod", async () => {
  await startNode();
  await node.files.writeFile("/srv/data/file", new Uint8Array([1]), 0o644);
  await createBoundClaim({ local: { path: "/srv/data" } });
  const uid = await node.createPod("web", { containers: [containerWithMount], volumes: [claimVolume] });
  await node.until(() => node.isReady("web"), "a ready pod");
  expect(mainContainerMount()).toEqual({ hostPath: "/srv/data", containerPath: "/v", readOnly: false });
  await node.deletePod("web");
  expect(await node.files.list("/data/kubelet/pods")).not.toContain(uid);
  expect(await node.files.list("/srv/data")).toEqual(["file"]);
});

test("a pod waits with an event while its claim or its volume's directory is unavailable", async () => {
  await startNode();
  await node.createPod("web", { containers: [containerWithMount], volumes: [claimVolume] });
  const waitForEvent = (text: string) =>
    node.until(() => node.events("web").some((event) => event.includes(text)), text);
  const prefix =
    "Warning FailedMount: Unable to attach or mount volumes: unmounted volumes=[v], unattached volumes=[], failed to process volumes=[v]: error processing PVC default/data: ";
  await waitForEvent(`${prefix}failed to fetch PVC from API server: persistentvolumeclaims "data" not found`);
  const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  const claimCreation = node.client.create(persistentVolumeClaimKind, { metadata: dataClaimRef, spec });
  await node.clock.complete(claimCreation, 1000);
  await waitForEvent(`${prefix}PVC is not bound`);
  await node.clock.complete(node.client.delete(persistentVolumeClaimKind, dataClaimRef), 1000);
  await createBoundClaim({ local: { path: "/srv/none" } });
  await waitForEvent('MountVolume.NewMounter initialization failed for volume "pv" : path "/srv/none" does not exist');
  expect(await node.files.kindOf("/srv/none")).toBeUndefined();
  await node.files.makeDirectory("/srv/none", 0o755);
  await node.until(() => node.isReady("web"), "a ready pod");
});

test("fsGroupChangePolicy defaults to OnRootMismatch only for local-path volumes", async () => {
  const onRootMismatchFlags: boolean[] = [];
  const onThisNode = { matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: ["boat"] }] };
  const localPathSpec = {
    local: { path: "/srv/pv_default_data" },
    nodeAffinity: { required: { nodeSelectorTerms: [onThisNode] } },
  };
  const localPathAnnotations = { "pv.kubernetes.io/provisioned-by": "rancher.io/local-path" };
  for (const [spec, annotations] of [
    [localPathSpec, localPathAnnotations],
    [{ local: { path: "/srv/data" } }, {}],
  ] as const) {
    await startNode();
    node.files.applyFsGroup = async (_path, _group, onRootMismatch) => void onRootMismatchFlags.push(onRootMismatch);
    await node.files.makeDirectory(spec.local.path, 0o777);
    await createBoundClaim(spec, annotations);
    const securityContext = { fsGroup: 999 };
    await node.createPod("web", { securityContext, containers: [containerWithMount], volumes: [claimVolume] });
    await node.until(() => node.isReady("web"), "a ready pod");
    await node.stop();
  }
  expect(onRootMismatchFlags).toEqual([true, false]);
});

test("a device with volumeMode Filesystem is mounted, gets the fsGroup, and is unmounted with the pod", async () => {
  await startNode();
  node.files.blockDevices.add("/dev/sdb");
  await createBoundClaim({ local: { path: "/dev/sdb" } });
  const securityContext = { fsGroup: 999 };
  const uid = await node.createPod("web", {
    securityContext,
    containers: [containerWithMount],
    volumes: [claimVolume],
  });
  await node.until(() => node.isReady("web"), "a ready pod");
  const target = `/data/kubelet/pods/${uid}/volumes/kubernetes.io~local-volume/pv`;
  expect(mainContainerMount()?.hostPath).toBe(target);
  expect([node.files.mounts.get(target), node.files.fsGroups.get(target)]).toEqual(["/dev/sdb", 999]);
  await node.deletePod("web");
  expect(node.files.mounts.has(target)).toBe(false);
});

const containerWithDevice = { name: "main", image: "nginx", volumeDevices: [{ name: "v", devicePath: "/dev/xvda" }] };

test.each([
  ["volume v has volumeMode Block, but is specified in volumeMounts", "Block", containerWithMount],
  ["volume v has volumeMode Filesystem, but is specified in volumeDevices", "Filesystem", containerWithDevice],
  ['PV pv has volumeMode Block, but "/srv/data" is not a block device', "Block", containerWithDevice],
])("a pod waits with the event: %s", async (message, volumeMode, container) => {
  await startNode();
  await node.files.makeDirectory("/srv/data", 0o755);
  await createBoundClaim({ local: { path: "/srv/data" }, volumeMode });
  await node.createPod("web", { containers: [container], volumes: [claimVolume] });
  await node.until(() => node.events("web").some((event) => event.endsWith(message)), message);
  expect(node.isReady("web")).toBe(false);
});

test("a claim with readOnly is mounted read-only in containers", async () => {
  await startNode();
  await node.files.makeDirectory("/srv/data", 0o755);
  await createBoundClaim({ local: { path: "/srv/data" } });
  const volumes: Volume[] = [{ name: "v", persistentVolumeClaim: { claimName: "data", readOnly: true } }];
  await node.createPod("web", { containers: [containerWithMount], volumes });
  await node.until(() => node.isReady("web"), "a ready pod");
  expect(mainContainerMount()?.readOnly).toBe(true);
});

test("an unused volume is set up only when an ephemeral container mounts it", async () => {
  await startNode();
  await node.createPod("web", {
    containers: [{ name: "main", image: "nginx" }],
    volumes: [{ name: "v", configMap: { name: "late" } }],
  });
  await node.until(() => node.isReady("web"), "a ready pod");
  expect(node.events("web").filter((event) => event.includes("FailedMount"))).toEqual([]);
  const lateConfigMap = { metadata: { namespace: "default", name: "late" }, data: { a: "1" } };
  await node.clock.complete(node.client.create(configMapKind, lateConfigMap), 1000);
  await node.addEphemeralContainer("web", {
    name: "debug",
    image: "busybox",
    volumeMounts: [{ name: "v", mountPath: "/v" }],
  });
  const isDebugging = () =>
    [...node.docker.containers.values()].some(({ config, state }) => config.name === "debug" && state === "running");
  await node.until(isDebugging, "the debug container");
});

test("HostToContainer propagation is dropped for a private host mount, so that the container still starts", async () => {
  await startNode();
  for (const path of ["/", "/srv"]) await node.files.makeDirectory(path, 0o755);
  node.files.privateMounts.add("/");
  const volumeMounts = ["root", "srv"].map((name) => ({
    name,
    mountPath: `/host/${name}`,
    mountPropagation: "HostToContainer",
  }));
  const volumes: Volume[] = [
    { name: "root", hostPath: { path: "/" } },
    { name: "srv", hostPath: { path: "/srv" } },
  ];
  await node.createPod("web", { containers: [{ name: "main", image: "nginx", volumeMounts }], volumes });
  await node.until(() => node.isReady("web"), "a ready pod");
  const mounts = [...node.docker.containers.values()].flatMap(({ config }) => config.mounts);
  const propagationOf = (path: string) => mounts.find(({ hostPath }) => hostPath === path)?.propagation;
  expect([propagationOf("/"), propagationOf("/srv")]).toEqual([undefined, "rslave"]);
});

const mountPathInPod = (uid: string) => `/data/kubelet/pods/${uid}/volumes/kubernetes.io~local-volume/pv`;
const isInUse = () => isLocalVolumeInUse(node.files, "/data/kubelet/pods", "pv");

async function startWithLocalVolume(spec: PersistentVolume["spec"] = {}): Promise<void> {
  await startNode();
  await node.files.makeDirectory("/srv/data", 0o755);
  await createBoundClaim({ local: { path: "/srv/data" }, ...spec });
}

test("a local volume is bind-mounted in the pod's directory, even if an older version started the pod", async () => {
  await startWithLocalVolume();
  const uid = await node.createPod("web", { containers: [containerWithMount], volumes: [claimVolume] });
  await node.until(() => node.isReady("web"), "a ready pod");
  expect([...node.files.mounts]).toEqual([[mountPathInPod(uid), "/srv/data"]]);

  // Older versions left only an empty directory.
  await node.stop();
  node.files.mounts.clear();
  await node.files.removeTree(`/data/kubelet/pods/${uid}/local-volumes`);
  expect(await isInUse()).toBe(true);
  node.start();
  await node.until(() => node.files.mounts.has(mountPathInPod(uid)), "the mount", 5000);
  expect(node.containers()).toEqual(["main/0 running"]);

  await node.deletePod("web");
  expect(node.files.mounts.size).toBe(0);
  expect(await isInUse()).toBe(false);
});

test("a pod runs with a warning if a local volume cannot be bind-mounted in the pod's directory", async () => {
  await startWithLocalVolume();
  node.files.bindMount = () => Promise.reject(new Error("not permitted"));
  await node.createPod("web", { containers: [containerWithMount], volumes: [claimVolume] });
  await node.until(() => node.isReady("web"), "a ready pod");
  const isWarned = () => node.events("web").some((event) => /FailedMount.*backup agents.*not permitted/.test(event));
  await node.until(isWarned, "the warning", 70_000);
  expect(await isInUse()).toBe(true);
});

test("containers get a local volume with its mountOptions", async () => {
  await startWithLocalVolume({ mountOptions: ["noexec"] });
  const bindMount = spyOn(node.files, "bindMount");
  const uid = await node.createPod("web", { containers: [containerWithMount], volumes: [claimVolume] });
  await node.until(() => node.isReady("web"), "a ready pod");
  expect(bindMount).toHaveBeenCalledWith("/srv/data", mountPathInPod(uid), ["noexec"]);
  expect(mainContainerMount()?.hostPath).toBe(mountPathInPod(uid));
});

test.each(["applyFsGroup", "bindMount"] as const)("a pod deleted during %s leaves no mount behind", async (step) => {
  await startWithLocalVolume();
  let isRunning = false;
  const slowStep = async () => {
    isRunning = true;
    await sleep(node.clock, 5000);
  };
  const bindMount = node.files.bindMount.bind(node.files);
  if (step === "applyFsGroup") node.files.applyFsGroup = slowStep;
  else node.files.bindMount = (...args) => slowStep().then(() => bindMount(...args));
  await node.createPod("web", {
    securityContext: { fsGroup: 9 },
    containers: [containerWithMount],
    volumes: [claimVolume],
  });
  await node.until(() => isRunning, step);
  await node.deletePod("web");
  await node.clock.advance(10_000);
  expect(node.files.mounts.size).toBe(0);
  expect(await node.files.list("/data/kubelet/pods")).toEqual([]);
});
