/** Decides whether more saved files fit: within the limits of the app and the server, and short of disk pressure. */
import { formatBytes } from "../../../lib/byte_size.ts";
import { absoluteAmount, type Threshold } from "../../../node/eviction/thresholds.ts";
import type { FileSystemStats } from "../../../node/metrics/disk_stats.ts";
import type { FilesGap } from "../../../wherry_api/storage/app_files.ts";
import type { FoundFile, SetRecord } from "./records.ts";

const gibibyte = 2 ** 30;
export const appLimit = { percent: 15, maxQuantity: 5 * gibibyte } as const;
const serverLimit = { percent: 25, maxQuantity: 15 * gibibyte } as const;
/** Left above the eviction thresholds, so that the next ordinary write does not cause pressure either. */
const margin = { percent: 2, maxQuantity: gibibyte / 4 } as const;
const blockBytes = 4096;

export type Refusal = Pick<FilesGap, "reason" | "message">;
export const pressureRefusal: Refusal = { reason: "diskPressure", message: "the server's disk is short of space" };

/** The distinct contents of some files, and the disk space that they take. */
class Usage {
  readonly digests = new Set<string | undefined>();
  bytes = 0;

  missingBytes(files: readonly FoundFile[]): number {
    const missing = files.filter(({ digest }) => !this.digests.has(digest));
    return missing.reduce((sum, { bytes }) => sum + Math.ceil(bytes / blockBytes) * blockBytes, 0);
  }

  add(files: readonly FoundFile[]): void {
    for (const file of files) {
      this.bytes += this.missingBytes([file]);
      this.digests.add(file.digest);
    }
  }
}

export function spaceOf(files: readonly FoundFile[]): number {
  const usage = new Usage();
  usage.add(files);
  return usage.bytes;
}

export class Allowance {
  readonly #app = new Usage();
  readonly #server = new Usage();
  #reservedBytes = 0;

  /** `own` are the app's sets among `all`. The numbers are the space that further files take. */
  constructor(all: readonly SetRecord[], own: readonly SetRecord[], serverBytes = 0, appBytes = 0) {
    [this.#server.bytes, this.#app.bytes] = [serverBytes, appBytes];
    for (const { files } of all) this.#server.add(files);
    for (const { files } of own) this.#app.add(files);
  }

  has(digest: string): boolean {
    return this.#server.digests.has(digest);
  }

  add(files: readonly FoundFile[]): void {
    this.#app.add(files);
    this.#server.add(files);
  }

  /** Adds files that are not on the disk yet. */
  reserve(files: readonly FoundFile[]): void {
    this.#reservedBytes += this.#server.missingBytes(files);
    this.add(files);
  }

  /** `isOwn` is true if only the app's own files can make room. */
  refusalOf(
    files: readonly FoundFile[],
    disk: FileSystemStats | undefined,
    thresholds: readonly Threshold[],
  ): (Refusal & { readonly isOwn?: boolean }) | undefined {
    if (disk === undefined) return { reason: "diskPressure", message: "the server's disk cannot be measured" };
    const appBytes = absoluteAmount(appLimit, disk.sizeBytes);
    const serverBytes = absoluteAmount(serverLimit, disk.sizeBytes);
    if (this.#app.bytes + this.#app.missingBytes(files) > appBytes)
      return { reason: "size", message: `an app's saved files are limited to ${formatBytes(appBytes)}`, isOwn: true };
    const newBytes = this.#server.missingBytes(files);
    if (newBytes === 0) return undefined;
    if (this.#server.bytes + newBytes > serverBytes)
      return { reason: "size", message: `this server's saved files are limited to ${formatBytes(serverBytes)}` };
    const leftBytes = disk.availableBytes - this.#reservedBytes - newBytes - absoluteAmount(margin, disk.sizeBytes);
    const isShort = ({ signal, minAvailable }: Threshold) =>
      signal.endsWith("fs.available")
        ? leftBytes < absoluteAmount(minAvailable, disk.sizeBytes)
        : signal.endsWith("inodesFree") &&
          disk.inodes > 0 &&
          disk.freeInodes - files.length - 100 < absoluteAmount(minAvailable, disk.inodes);
    return leftBytes < 0 || thresholds.some(isShort) ? pressureRefusal : undefined;
  }
}
