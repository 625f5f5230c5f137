import { expect, test } from "bun:test";
import { SimPodFiles } from "../../sim/devices/host.ts";
import { KubeletRoot } from "../kubelet_root.ts";
import { prepareHostPath } from "./host_path.ts";

test.each([
  ["FileOrCreate", "DirectoryOrCreate", "is not a directory"],
  ["DirectoryOrCreate", "FileOrCreate", "is not a file"],
])("a path created with hostPath type %s fails the check for type %s", async (type, otherType, message) => {
  const host = { files: new SimPodFiles(), kubeletRoot: new KubeletRoot("/var/lib/wherry") };
  await host.files.makeDirectory("/srv", 0o755);
  const check = (type: string) => prepareHostPath(host, "data", { path: "/srv/a", type });
  expect([await check(type), await check(type), await check("")]).toEqual(["/srv/a", "/srv/a", "/srv/a"]);
  await expect(check(otherType)).rejects.toThrow(message);
});
