import { expect, test } from "bun:test";
import type { Client } from "../../client/client.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { hasStorageThatMayHang } from "./hanging_storage.ts";

const mounts = { "/var/lib": "data", "/mnt/nas": "nfs" };
const volumeSpecs: Record<string, object> = {
  local: { local: { path: "/var/lib/wherry/volumes/a" } },
  "p-v": { hostPath: { path: "/srv/a" } },
  nas: { local: { path: "/mnt/nas/a" } },
  replicated: { csi: {} },
};
const get = async ({ kind }: { kind: string }, { name }: { name: string }) => {
  if (!(name in volumeSpecs)) throw new Error("not found");
  return { spec: kind === "PersistentVolume" ? volumeSpecs[name] : { volumeName: name } };
};
const context = {
  client: { get } as unknown as Client,
  kubeletRoot: { podsDir: "/var/lib/wherry/pods", toHostPath: (path: string) => path },
  files: {
    fileSystemsOf: async (path: string) => ({
      containing: Object.entries(mounts).find(([point]) => path.startsWith(point))?.[1] ?? "root",
      below: Object.entries(mounts).flatMap(([point, id]) => (point.startsWith(path) ? [id] : [])),
    }),
  },
};
const claim = (claimName: string) => ({ persistentVolumeClaim: { claimName } });

test.each<[string, object[], boolean]>([
  ["no storage", [{ emptyDir: {} }], false],
  ["a claim in the data directory", [claim("local")], false],
  ["an ephemeral claim on the root file system", [{ ephemeral: {} }], false],
  ["a host path on the root file system", [{ hostPath: { path: "/srv/shop" } }], false],
  ["a second claim on another file system", [claim("local"), claim("nas")], true],
  ["a host path with another file system below it", [{ hostPath: { path: "/mnt" } }], true],
  ["a replicated volume", [claim("replicated")], true],
  ["a claim that cannot be read", [claim("missing")], true],
  ["an NFS volume", [{ nfs: {} }], true],
  ["an inline CSI volume", [{ csi: {} }], true],
])("a pod with %s", async (_, sources, expected) => {
  const pod = { metadata: { name: "p" }, spec: { volumes: sources.map((source) => ({ name: "v", ...source })) } };
  expect(await hasStorageThatMayHang(context, pod as unknown as Observed<Pod>)).toBe(expected);
});
