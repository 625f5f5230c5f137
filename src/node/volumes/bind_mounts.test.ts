import { afterEach, beforeEach, expect, test } from "bun:test";
import { inspectHostPath } from "../../data/volumes/backup/host_paths.ts";
import { adoptBindMounts } from "../../data/volumes/move/adopt_bind_mounts.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { TestNode, web } from "../kubelet.test_support.ts";
import { KubeletRoot } from "../kubelet_root.ts";
import { findMissingMount, recordMount } from "./bind_mounts.ts";

const dataDir = "/data";
let node: TestNode;
beforeEach(async () => {
  node = new TestNode();
  node.files.mounts.set("/mnt/nas", "nas");
  node.start();
  await node.until(() => node.nodeReady(), "a ready node");
});
afterEach(() => node.stop());

const host = () => ({ files: node.files, kubeletRoot: new KubeletRoot(dataDir), nodeName: "n1" });

const createPod = (name: string, path = "/mnt/nas/db") =>
  node.createPod(name, {
    containers: [{ ...web, volumeMounts: [{ name: "data", mountPath: "/data" }] }],
    volumes: [{ name: "data", hostPath: { path, type: "DirectoryOrCreate" } }],
  });

async function startPod(name: string, path?: string): Promise<void> {
  await createPod(name, path);
  await node.until(() => node.isReady(name), "a ready pod");
}

async function unmountDisk(): Promise<void> {
  await node.files.unmount("/mnt/nas");
}

async function untilMountFails(): Promise<void> {
  await node.clock.advance(60_000);
  const { items } = await node.clock.complete(node.client.list(eventKind, { namespace: "default" }), 1000);
  const messages = items.flatMap(({ reason, message }) => (reason === "FailedMount" ? message : []));
  expect(messages).toContainEqual(expect.stringContaining("the disk of /mnt/nas/db is not mounted at /mnt/nas"));
}

test.each([
  ["a new pod", "second", () => createPod("second")],
  ["a container that restarts", "first", async () => node.docker.kill(node.runningContainerId("web"))],
])("%s waits for a missing disk, creates nothing, and starts when the disk is back", async (_, name, start) => {
  await startPod("first");
  await unmountDisk();
  await start();
  await untilMountFails();
  expect(node.pod(name)?.status.containerStatuses?.[0]?.state?.waiting?.reason).toBe("DiskNotMounted");
  expect(await node.files.kindOf("/mnt/nas/db")).toBeUndefined();
  node.files.mounts.set("/mnt/nas", "nas");
  await node.until(() => node.isReady(name), "a ready pod");
});

test("records the mount of a pod that an earlier version started, without restarting it", async () => {
  await startPod("first");
  const containerId = node.runningContainerId("web");
  await node.stop();
  await node.files.removeTree(`${dataDir}/kubelet/bind-mounts`);
  node.start();
  await node.clock.advance(10_000);
  expect(node.runningContainerId("web")).toBe(containerId);
  await unmountDisk();
  expect(await findMissingMount(host(), "/mnt/nas/db/")).toMatchObject({ mountPoint: "/mnt/nas" });
});

test("follows data onto a disk, but not off it", async () => {
  await recordMount(host(), "/srv/db");
  node.files.mounts.set("/srv", "disk");
  expect(await findMissingMount(host(), "/srv/db")).toBeUndefined();
  await recordMount(host(), "/srv/db");
  node.files.mounts.delete("/srv");
  await recordMount(host(), "/srv/db");
  expect(await findMissingMount(host(), "/srv/db")).toMatchObject({ mountPoint: "/srv" });
});

test("a backup fails for a missing disk, even if the bare mount point has files", async () => {
  await startPod("first");
  await unmountDisk();
  await node.files.writeFile("/mnt/nas/db/rows", new Uint8Array(1), 0o644);
  const effects = { ...host(), dataDir, runtime: node.docker.forCluster("cluster") };
  const job = { kind: "path", path: "/mnt/nas/db" } as Parameters<typeof inspectHostPath>[1];
  await expect(inspectHostPath(effects, job, "/backups")).rejects.toThrow("is not mounted at /mnt/nas");
});

test("an adoption needs the data of every path that it covers, and lets the pod start", async () => {
  await startPod("first");
  await startPod("photos", "/mnt/nas/photos");
  await unmountDisk();
  await createPod("second");
  await node.files.writeFile("/mnt/nas/db/rows", new Uint8Array(1), 0o644);
  await expect(adoptBindMounts(host(), { path: "/mnt/nas" })).rejects.toThrow(
    "/mnt/nas/photos on node n1 has no files",
  );
  await untilMountFails();
  expect(await adoptBindMounts(host(), { path: "/mnt/nas/db" })).toEqual(["/mnt/nas/db"]);
  await node.until(() => node.isReady("second"), "a ready pod");
  expect(await adoptBindMounts(host(), { path: "/mnt/nas", allowEmpty: true })).toEqual(["/mnt/nas/photos"]);
});
