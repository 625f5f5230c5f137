/** Mounts the file system on a block device, and creates one if the device is blank. */
import { spawn } from "node:child_process";
import { open } from "node:fs/promises";
import { mount, runCommand } from "./mounts.ts";

export interface DeviceMount {
  /** The type of a new file system (default: ext4). If it is set, an existing one must have this type. */
  readonly fsType: string | undefined;
  readonly options: readonly string[];
  readonly mayFormat: boolean;
}

/** Whether blkid finds a file system, a partition table or another signature, such as that of a RAID member. */
function hasSignature(device: string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const child = spawn("blkid", ["-p", "-s", "TYPE", "-s", "PTTYPE", device], { stdio: "ignore" });
    child.on("error", (cause) => reject(new Error("Cannot run blkid: install util-linux", { cause })));
    child.on("close", (code) => resolve(code !== 2));
  });
}

async function startsWithZeros(device: string): Promise<boolean> {
  await using file = await open(device, "r");
  const { buffer } = await file.read(Buffer.alloc(2 ** 20), 0, 2 ** 20, 0);
  return buffer.every((byte) => byte === 0);
}

/** Kubernetes formats any device without a signature. Raw and encrypted data have none, so they are protected here. */
async function format(device: string, { fsType, mayFormat }: DeviceMount): Promise<void> {
  const type = fsType || "ext4";
  if (!/^\w+$/.test(type)) throw new Error(`"${type}" is not a file system type: correct the volume's fsType`);
  if (!mayFormat) throw new Error(`${device} has no file system, and a read-only volume is not formatted`);
  if (!(await startsWithZeros(device)))
    throw new Error(`${device} has no file system, but is not blank: if its data can be lost, run mkfs.${type} on it`);
  await runCommand(`mkfs.${type}`, [...(/^ext[34]$/.test(type) ? ["-m0"] : []), device]);
}

export async function formatAndMount(device: string, target: string, request: DeviceMount): Promise<void> {
  if (!(await hasSignature(device))) await format(device, request);
  const options = request.options.length === 0 ? [] : ["-o", request.options.join(",")];
  await mount(["-t", request.fsType || "auto", ...options, device], target);
}
