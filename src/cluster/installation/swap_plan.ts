/** Decides whether a host can have a swap file, and its size. See DESIGN.md. */
import { lowDiskBytes } from "../../env/host_inspector.ts";
import { formatCapacity } from "../../lib/byte_size.ts";

export const swapFilePath = "/var/lib/wherry.swapfile";

export interface SwapHost {
  readonly memoryBytes: number;
  /** The files and devices that are in use as swap, including zram. */
  readonly activeSwap: readonly string[];
  /** Their total size. */
  readonly swapBytes: number;
  readonly isContainer: boolean;
  readonly hasSystemd: boolean;
  readonly hasZswap: boolean;
  /** The file system that would hold the file. */
  readonly disk: {
    readonly type: string;
    /** Its block device and those below that, such as ["vg-root", "sda2", "sda"]. */
    readonly devices: readonly string[];
    readonly sizeBytes: number;
    /** Includes the space of an unused swap file that an earlier run left. */
    readonly availableBytes: number;
  };
}

export interface SwapFile {
  inspect(): Promise<SwapHost>;
  /** Creates the file, and uses it now and at every boot. Resolves to whether zswap is on. */
  add(sizeBytes: number): Promise<{ readonly usesZswap: boolean }>;
  /** Makes sure that the file, which is in use, is also used after a reboot. */
  keep(): Promise<void>;
}

export type SwapPlan =
  | { readonly kind: "add"; readonly sizeBytes: number }
  | { readonly kind: "exists" }
  | { readonly kind: "refuse"; readonly reason: string };

const stepBytes = 256 * 2 ** 20;
const minBytes = 2 * stepBytes;
const maxBytes = 8 * 2 ** 30;

const fileSystemReasons: Readonly<Record<string, string>> = {
  btrfs: "where an active swap file prevents snapshots of its subvolume",
  zfs: "where swapping can hang the host",
};

export const swapSecretsWarning = "Secrets in the apps' memory can then reach the disk, unencrypted.";

/** The file is added beside swap that is smaller than the memory, but not beside zram, whose pages are compressed. */
export function hasEnoughSwap(host: Pick<SwapHost, "activeSwap" | "swapBytes" | "memoryBytes">): boolean {
  const isSettled = host.activeSwap.some((name) => name === swapFilePath || name.startsWith("/dev/zram"));
  return isSettled || host.swapBytes >= host.memoryBytes;
}

export function planSwap(host: SwapHost): SwapPlan {
  const plan = planFile(host);
  if (host.activeSwap.length === 0) return plan;
  return hasEnoughSwap(host) || plan.kind === "refuse" ? { kind: "exists" } : plan;
}

function planFile({ memoryBytes, isContainer, hasSystemd, disk }: SwapHost): SwapPlan {
  const refuse = (reason: string) => ({ kind: "refuse", reason }) as const;
  if (isContainer) return refuse("this is a container, and swap belongs to the kernel of its host. Add swap there");
  if (!hasSystemd) return refuse("this host does not run systemd, which Wherry needs to keep itself out of swap");
  if (disk.devices.some((name) => name.startsWith("mmcblk")))
    return refuse("/var/lib is on an SD card or eMMC, which swapping would wear out. Use zram, or swap on an SSD");
  if (!/^(ext[234]|xfs)$/.test(disk.type))
    return refuse(
      `/var/lib is on ${disk.type}, ${fileSystemReasons[disk.type] ?? "and Wherry makes swap files only on ext4 and XFS"}. Use a swap partition`,
    );
  // The other half of the spare space is left for images and data to grow into.
  const spareBytes = (disk.availableBytes - lowDiskBytes(disk.sizeBytes)) / 2;
  const wantedBytes = Math.min(maxBytes, Math.ceil((3 * memoryBytes) / stepBytes) * stepBytes);
  const sizeBytes = Math.min(wantedBytes, Math.floor(spareBytes / stepBytes) * stepBytes);
  if (sizeBytes >= minBytes) return { kind: "add", sizeBytes };
  const neededBytes = lowDiskBytes(disk.sizeBytes) + 2 * minBytes;
  return refuse(
    `the disk of /var/lib has ${formatCapacity(disk.availableBytes)} free, and needs ${formatCapacity(neededBytes)} to spare some for swap. Free some space`,
  );
}
