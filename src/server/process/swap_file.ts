/** Adds and removes Wherry's swap file. See cluster/installation/DESIGN.md. Like up.ts, this uses real I/O directly. */
import { existsSync } from "node:fs";
import { mkdir, readFile, realpath, rm, stat, statfs, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { type SwapFile, type SwapHost, swapFilePath } from "../../cluster/installation/swap_plan.ts";
import { describeError } from "../../env/log.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { run } from "../../env/real/host/run_tool.ts";
import { formatCapacity } from "../../lib/byte_size.ts";
import { DataDirectoryInUse, lockDataDirectory } from "./host.ts";

/** systemd requires a swap unit to be named after its file. */
const unit = "var-lib-wherry.swapfile.swap";
const unitPath = `/etc/systemd/system/${unit}`;
const zswapSettingPath = "/etc/tmpfiles.d/wherry-zswap.conf";
const removalAtBootPath = "/etc/tmpfiles.d/wherry-swap-removal.conf";
const zswapSwitch = "/sys/module/zswap/parameters/enabled";
const unfinishedPath = `${swapFilePath}.new`;

/**
 * Unlike a line in fstab, this neither fails nor delays a boot if the file is missing. With the default dependencies, a
 * shutdown would run swapoff while the containers still run, and their pages may not fit in memory.
 */
const unitText = `[Unit]
Description=Wherry's swap file
ConditionPathExists=${swapFilePath}
DefaultDependencies=no
Before=swap.target

[Swap]
What=${swapFilePath}

[Install]
WantedBy=swap.target
`;

const toolTimeoutMs = 300_000;
/** The memory that must remain available when swapoff has read everything back. */
const swapoffMarginBytes = 200e6;

export class HostSwapFile implements SwapFile {
  readonly #root: string;
  readonly #run: typeof run;

  /** `root` is prefixed to every path. */
  constructor(root = "/", runTool = run) {
    this.#root = root;
    this.#run = runTool;
  }

  async inspect(): Promise<SwapHost> {
    const directory = this.#path(dirname(swapFilePath));
    const outputOf = (program: string, ...args: string[]) => this.#tool(program, ...args).catch(() => "");
    const mount = await this.#tool("findmnt", "-nrv", "-o", "FSTYPE,SOURCE", "-T", directory);
    // The last of several mounts on one directory is the visible one.
    const [type = "", source = ""] = mount.split("\n").at(-1)?.split(" ") ?? [];
    const { blocks, bavail, bsize } = await statfs(directory);
    let availableBytes = bavail * bsize;
    for (const path of [swapFilePath, unfinishedPath])
      availableBytes += 512 * ((await stat(this.#path(path)).catch(() => undefined))?.blocks ?? 0);
    const devices = (await outputOf("lsblk", "-nrs", "-o", "NAME", source)).split("\n");
    const ownPath = await realpath(this.#path(swapFilePath)).catch(() => undefined);
    return {
      memoryBytes: await this.#memoryBytes("MemTotal"),
      activeSwap: [...(await this.#swapAreas()).keys()].map((name) => (name === ownPath ? swapFilePath : name)),
      swapBytes: await this.#memoryBytes("SwapTotal"),
      isContainer: this.#has("/.dockerenv") || (await outputOf("systemd-detect-virt", "--container")) !== "",
      hasSystemd: this.#has("/run/systemd/system"),
      hasZswap: this.#has(zswapSwitch),
      disk: { type, devices, sizeBytes: blocks * bsize, availableBytes },
    };
  }

  add(sizeBytes: number): Promise<{ readonly usesZswap: boolean }> {
    return this.#exclusively(async () => {
      if (await this.#isActive()) throw new Error(`another command has just added ${swapFilePath}`);
      try {
        await this.#createFile(sizeBytes);
        await this.#enableZswap();
        // The swap is turned on last, so a host that has it has everything else too.
        await this.#enableUnit();
        if (!(await this.#isActive())) throw new Error(`${unit} started, but /proc/swaps does not list the file`);
      } catch (error) {
        await this.#remove();
        throw new Error(`no swap file was added: ${describeError(error)}`);
      }
      return { usesZswap: (await this.#read(zswapSwitch)) === "Y" };
    });
  }

  keep(): Promise<void> {
    return this.#exclusively(async () => {
      if (this.#has(removalAtBootPath)) await this.#enableZswap();
      await this.#enableUnit();
    });
  }

  /** The paths that `remove` would delete. */
  files(): string[] {
    return [swapFilePath, unfinishedPath, unitPath, zswapSettingPath].filter((path) => this.#has(path));
  }

  /** Removes only what `add` added, and resolves to a message for the user. */
  remove(): Promise<string> {
    return this.#exclusively(() => this.#remove());
  }

  async #createFile(sizeBytes: number): Promise<void> {
    for (const path of [swapFilePath, unfinishedPath, removalAtBootPath]) await rm(this.#path(path), { force: true });
    const path = this.#path(unfinishedPath);
    await writeFile(path, "", { mode: 0o600, flag: "wx" });
    // With --posix, a file system that cannot preallocate gets the blocks written instead.
    await this.#tool("fallocate", "--posix", "--length", String(sizeBytes), path);
    if ((await stat(path)).size !== sizeBytes)
      throw new Error(`cannot allocate ${formatCapacity(sizeBytes)} in ${path}; check that the disk has room`);
    await this.#tool("mkswap", path);
    await realDisk.rename(path, this.#path(swapFilePath));
    await realDisk.syncDirectory(dirname(path));
  }

  /** Leaves zswap alone if the kernel lacks it, or if someone else has turned it on. */
  async #enableZswap(): Promise<void> {
    if ((await this.#read(zswapSwitch)) !== "N") return;
    await this.#write(zswapSettingPath, `w ${zswapSwitch} - - - - Y\n`);
    // The kernel refuses if it has no compressor. Swap works without zswap, and `add` reports the result.
    await writeFile(this.#path(zswapSwitch), "Y").catch(() => rm(this.#path(zswapSettingPath)));
  }

  async #enableUnit(): Promise<void> {
    await rm(this.#path(removalAtBootPath), { force: true });
    await this.#write(unitPath, unitText);
    await this.#tool("systemctl", "enable", unit);
    await this.#tool("sync", "--file-system", this.#path(unitPath));
    await this.#tool("systemctl", "start", unit);
  }

  async #remove(): Promise<string> {
    const problem = await this.#turnOff();
    // Arrange the deletion first, so that an interruption cannot leave a file that nothing refers to.
    if (problem !== undefined) await this.#write(removalAtBootPath, `r! ${swapFilePath}\nr! ${removalAtBootPath}\n`);
    if (this.#has(zswapSettingPath) && this.#has(zswapSwitch)) await writeFile(this.#path(zswapSwitch), "N");
    const link = `/etc/systemd/system/swap.target.wants/${unit}`;
    const unused = problem === undefined ? [swapFilePath, removalAtBootPath] : [];
    for (const path of [link, unitPath, zswapSettingPath, unfinishedPath, ...unused])
      await rm(this.#path(path), { force: true });
    await this.#tool("systemctl", "daemon-reload").catch(() => undefined);
    return problem === undefined
      ? "Removed the swap file."
      : `The swap file ${swapFilePath} stays in use until the next boot, which deletes it, because ${problem}.`;
  }

  /** Resolves to the reason if the file stays in use. */
  async #turnOff(): Promise<string | undefined> {
    const usedBytes = await this.#usedBytes();
    if (usedBytes === undefined) return undefined;
    // swapoff would try anyway, and get processes killed.
    if (usedBytes > 0 && usedBytes + swapoffMarginBytes > (await this.#memoryBytes("MemAvailable")))
      return `the ${formatCapacity(usedBytes)} in it do not fit in the available memory`;
    return this.#tool("swapoff", this.#path(swapFilePath)).then(() => undefined, describeError);
  }

  async #exclusively<T>(change: () => Promise<T>): Promise<T> {
    const unlock = await lockDataDirectory(this.#path("/run/wherry-swap")).catch((error: unknown) => {
      if (error instanceof DataDirectoryInUse) throw new Error("another command is changing the swap file; try again");
      throw new Error(`cannot change the swap file: ${describeError(error)}. Run this command as root`);
    });
    return change().finally(unlock);
  }

  /** The bytes in use, by file or device. */
  async #swapAreas(): Promise<Map<string, number>> {
    const rows = (await this.#read("/proc/swaps")).matchAll(/^(\S+)\s+\w+\s+\d+\s+(\d+)/gm);
    return new Map(Array.from(rows, ([, name = "", used]) => [name, Number(used) * 1024]));
  }

  /** Undefined if the file is not in use. The kernel lists it without symbolic links. */
  async #usedBytes(): Promise<number | undefined> {
    return (await this.#swapAreas()).get(await realpath(this.#path(swapFilePath)).catch(() => ""));
  }

  async #isActive(): Promise<boolean> {
    return (await this.#usedBytes()) !== undefined;
  }

  async #memoryBytes(field: string): Promise<number> {
    return Number(new RegExp(`^${field}: +(\\d+)`, "m").exec(await this.#read("/proc/meminfo"))?.[1] ?? 0) * 1024;
  }

  async #tool(program: string, ...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.#run(program, args, "", toolTimeoutMs);
    if (code !== 0) throw new Error(`"${[program, ...args].join(" ")}" failed: ${stderr.trim()}`);
    return stdout.trim();
  }

  async #write(path: string, text: string): Promise<void> {
    await mkdir(dirname(this.#path(path)), { recursive: true, mode: 0o755 });
    await realDisk.writeFileAtomic(this.#path(path), new TextEncoder().encode(text), { mode: 0o644 });
  }

  async #read(path: string): Promise<string> {
    return (await readFile(this.#path(path), "utf8").catch(() => "")).trim();
  }

  #has(path: string): boolean {
    return existsSync(this.#path(path));
  }

  #path(path: string): string {
    return join(this.#root, path);
  }
}
