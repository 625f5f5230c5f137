/** Finds what would spoil the tests that need root, before the first of them runs. */
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, statfsSync } from "node:fs";
import { createServer } from "node:net";
import { nodeService, witnessService } from "../../src/cluster/installation/service.ts";

export interface HostFacts {
  readonly isRoot: boolean;
  readonly architecture: string;
  /** Why a process cannot get its own namespaces. */
  readonly namespaceError: string | undefined;
  /** The files of an installed node or witness. */
  readonly installedFiles: readonly string[];
  readonly hasOtherRun: boolean;
  readonly freeDiskBytes: number;
  readonly availableMemoryBytes: number;
}

const gigabyte = 1e9;
const needed = { diskBytes: 10 * gigabyte, memoryBytes: 3 * gigabyte };
const inGigabytes = (bytes: number) => `${(bytes / gigabyte).toFixed(1)} GB`;

/** One sentence for each obstacle, with the next step. */
export function obstaclesOf(host: HostFacts): string[] {
  if (!host.isRoot) return ["these tests need root. Run them with sudo"];
  return [
    host.architecture !== "x64" && `these tests need amd64, and this host is ${host.architecture}. Use another machine`,
    host.namespaceError !== undefined &&
      `this host does not let root create namespaces (${host.namespaceError}). Use a virtual machine`,
    host.installedFiles.length > 0 &&
      `Wherry is installed on this host (${host.installedFiles.join(", ")}), and the commands under test would ` +
        "find that node. Use a disposable machine",
    host.hasOtherRun && "another run of the tests is in progress on this host. Wait for it, or stop it",
    host.freeDiskBytes < needed.diskBytes &&
      `/var/tmp has ${inGigabytes(host.freeDiskBytes)} free, and the tests need ${inGigabytes(needed.diskBytes)}`,
    host.availableMemoryBytes < needed.memoryBytes &&
      `${inGigabytes(host.availableMemoryBytes)} of memory is available, and the tests need ` +
        `${inGigabytes(needed.memoryBytes)}. Stop other programs`,
  ].filter((obstacle) => obstacle !== false);
}

/** The lock is an abstract socket, so it ends with this process. */
function lockHost(keepsLock: boolean): Promise<boolean> {
  return new Promise((resolve) => {
    const lock = createServer().once("error", () => resolve(false));
    lock.listen({ path: "\0wherry-test-run" }, () => {
      if (keepsLock) lock.unref();
      else lock.close();
      resolve(true);
    });
  });
}

function namespaceError(): string | undefined {
  const args = ["--mount", "--net", "--pid", "--fork", "--mount-proc", "true"];
  const { status, stderr, error } = spawnSync("unshare", args, { encoding: "utf8", timeout: 30_000 });
  return status === 0 ? undefined : (error?.message ?? stderr.trim());
}

/** Resolves to the errors to print, if any. With `keepsLock`, no other run can start until this process exits. */
export async function checkHost({ keepsLock }: { readonly keepsLock: boolean }): Promise<string[]> {
  const { bavail, bsize } = statfsSync("/var/tmp");
  const availableKibibytes = Number(/^MemAvailable: +(\d+)/m.exec(readFileSync("/proc/meminfo", "utf8"))?.[1]);
  return obstaclesOf({
    isRoot: process.getuid?.() === 0,
    architecture: process.arch,
    namespaceError: namespaceError(),
    installedFiles: [nodeService, witnessService]
      .flatMap(({ pointerFile, defaultDataDir }) => [pointerFile, `${defaultDataDir}/pki`])
      .filter((path) => existsSync(path)),
    hasOtherRun: !(await lockHost(keepsLock)),
    freeDiskBytes: bavail * bsize,
    availableMemoryBytes: availableKibibytes * 1024,
  });
}

export const refusalOf = (obstacles: readonly string[]): string => obstacles.map((text) => `error: ${text}`).join("\n");
