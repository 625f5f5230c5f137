import { expect, test } from "bun:test";
import { SimPodFiles } from "../sim/devices/host.ts";
import { KubeletRoot } from "./kubelet_root.ts";

test("paths are translated between /var/lib/kubelet and the node's kubelet root directory", () => {
  const kubeletRoot = new KubeletRoot("/data");
  expect(kubeletRoot.toHostPath("/var/lib/kubelet")).toBe("/data/kubelet");
  expect(kubeletRoot.toHostPath("/var/lib/kubelet/plugins/x.example/")).toBe("/data/kubelet/plugins/x.example/");
  expect(kubeletRoot.toHostPath("//var/lib//kubelet/pods")).toBe("/data/kubelet/pods");
  for (const other of ["/var/lib/kubelets", "/var/lib", "/srv/var/lib/kubelet"])
    expect(kubeletRoot.toHostPath(other)).toBe(other);
  expect(kubeletRoot.toContainerPath("/data/kubelet/pods/1")).toBe("/var/lib/kubelet/pods/1");
  expect(() => kubeletRoot.toContainerPath("/data/store")).toThrow("is not inside");
});

test("the pod directories of an earlier version are migrated", async () => {
  const files = new SimPodFiles();
  await files.writeFile("/data/pods/1/etc-hosts", new Uint8Array([1]), 0o644);
  const kubeletRoot = new KubeletRoot("/data");
  await kubeletRoot.create(files);
  expect(await files.list(kubeletRoot.podsDir)).toEqual(["1"]);
  expect(files.directories.get(kubeletRoot.podsDir)).toBe(0o700);
  await kubeletRoot.create(files);
  expect(await files.list(kubeletRoot.podsDir)).toEqual(["1"]);
});

test("the tmpfs for Secrets is mounted even if the root cannot become a shared mount", async () => {
  const files = new SimPodFiles();
  files.shareMounts = () => Promise.reject(new Error("something is mounted in it"));
  await expect(new KubeletRoot("/data").create(files)).rejects.toThrow("something is mounted in it");
  expect([...files.memoryBackedMounts]).toEqual(["/data/kubelet/memory"]);
});
