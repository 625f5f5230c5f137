import { expect, test } from "bun:test";
import { SimPodFiles } from "../../sim/devices/host.ts";
import { KubeletRoot } from "../kubelet_root.ts";
import { checkHostPath } from "./host_path.ts";

test.each([
  ["FileOrCreate", "DirectoryOrCreate", "is not a directory"],
  ["DirectoryOrCreate", "FileOrCreate", "is not a file"],
])("a path that %s created is rejected as %s", async (type, otherType, message) => {
  const paths = { files: new SimPodFiles(), kubeletRoot: new KubeletRoot("/var/lib/wherry") };
  await paths.files.makeDirectory("/srv", 0o755);
  const check = (type: string) => checkHostPath(paths, "data", { path: "/srv/a", type });
  expect([await check(type), await check(type), await check("")]).toEqual(["/srv/a", "/srv/a", "/srv/a"]);
  await expect(check(otherType)).rejects.toThrow(message);
});
