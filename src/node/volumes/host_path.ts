/** Implements hostPath volumes, both inline in a pod and as PersistentVolumes. */
import type { HostPathVolumeSource } from "../../kinds/core/pod/volume.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { PodFiles } from "../host.ts";
import type { KubeletRoot } from "../kubelet_root.ts";
import type { StoragePlugin } from "./storage_plugin.ts";
import { VolumeError } from "./volume_error.ts";

const hostPathKinds: Readonly<Record<string, { readonly kind: string; readonly label: string }>> = {
  Directory: { kind: "directory", label: "directory" },
  File: { kind: "file", label: "file" },
  Socket: { kind: "socket", label: "socket" },
  CharDevice: { kind: "characterDevice", label: "character device" },
  BlockDevice: { kind: "blockDevice", label: "block device" },
};

/** The dependencies for resolving and checking host paths. */
export interface HostPathContext {
  readonly files: PodFiles;
  readonly kubeletRoot: KubeletRoot;
}

/**
 * Checks that the path has the requested type, and returns its location on this host. A missing path is created if the
 * type is empty or ends in "OrCreate".
 */
export async function prepareHostPath(
  { files, kubeletRoot }: HostPathContext,
  name: string,
  source: DeepReadonly<HostPathVolumeSource>,
): Promise<string> {
  const { type = "" } = source;
  const path = kubeletRoot.toHostPath(source.path);
  if (type === "" || type === "DirectoryOrCreate") {
    const kind = await files.kindOf(path);
    if (kind === undefined) await files.makeDirectory(path, 0o755);
    else if (type !== "" && kind !== "directory")
      throw new VolumeError(name, `hostPath type check failed: ${path} is not a directory`);
    return path;
  }
  if (type === "FileOrCreate") {
    const kind = await files.kindOf(path);
    if (kind === undefined) await files.writeFile(path, new Uint8Array(), 0o644);
    else if (kind !== "file") throw new VolumeError(name, `hostPath type check failed: ${path} is not a file`);
    return path;
  }
  const expected = hostPathKinds[type];
  if (expected === undefined) throw new VolumeError(name, `unknown hostPath type "${type}"`);
  if ((await files.kindOf(path)) !== expected.kind)
    throw new VolumeError(name, `hostPath type check failed: ${path} is not a ${expected.label}`);
  return path;
}

export function hostPathStorage(context: HostPathContext): StoragePlugin {
  return {
    source: "hostPath",
    async setUp({ name, persistent }) {
      const source = persistent?.volume.spec.hostPath;
      if (source === undefined) throw new VolumeError(name, "the volume has no hostPath");
      return prepareHostPath(context, name, source);
    },
  };
}
