import type { PodFiles } from "../host.ts";
import type { StoragePlugin } from "./storage_plugin.ts";

const nfsMountsDir = (podDirectory: string) => `${podDirectory}/volumes/kubernetes.io~nfs`;

/** Creates the storage plugin for NFS volumes. An export is mounted separately for each pod. */
export function nfsStorage(files: PodFiles): StoragePlugin {
  return {
    source: "nfs",
    async setUp({ name, volume, persistent, readOnly, podDirectory, signal }) {
      const { server, path } = persistent?.volume.spec.nfs ?? volume.nfs ?? { server: "", path: "" };
      const target = `${nfsMountsDir(podDirectory)}/${name}`;
      const options = [...(persistent?.volume.spec.mountOptions ?? []), ...(readOnly ? ["ro"] : [])];
      // An IPv6 address needs brackets.
      const host = server.includes(":") && !server.startsWith("[") ? `[${server}]` : server;
      signal.throwIfAborted();
      await files.mountNetwork("nfs", `${host}:${path}`, target, options);
      return target;
    },
    async tearDown({ podDirectory }) {
      for (const name of await files.list(nfsMountsDir(podDirectory)))
        await files.unmount(`${nfsMountsDir(podDirectory)}/${name}`);
    },
  };
}
