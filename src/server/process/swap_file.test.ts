/** Runs in a temporary root with real fallocate and mkswap. The kernel's tables and systemd are fakes. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { swapFilePath } from "../../cluster/installation/swap_plan.ts";
import { run } from "../../env/real/host/run_tool.ts";
import { HostSwapFile } from "./swap_file.ts";

const size = 2 ** 20;
const zswap = "/sys/module/zswap/parameters/enabled";
const ownersSwap = "/dev/zram0 partition 1000 0 100\n";
let root = "";

function write(path: string, text: string): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text);
}
const read = (path: string) => readFileSync(join(root, path), "utf8");
const setActive = (usedKib: number) => write("/proc/swaps", `${root}${swapFilePath} file 1024 ${usedKib} -2\n`);
const files = () =>
  readdirSync(root, { recursive: true, encoding: "utf8" })
    .filter((path) => /^(etc|var)/.test(path) && statSync(join(root, path)).isFile())
    .sort();

/** `intercept` can replace a command's result. */
function swapFile(intercept: (command: string) => ReturnType<typeof run> | undefined = () => undefined) {
  return new HostSwapFile(root, async (program, args) => {
    const result = intercept(`${program} ${args[0]}`);
    if (result !== undefined) return result;
    if (["fallocate", "mkswap"].includes(program)) return run(program, args);
    if (args[0] === "start") setActive(0);
    if (program === "swapoff") write("/proc/swaps", ownersSwap);
    return { code: 0, stdout: "", stderr: "" };
  });
}
const failing = (name: string) =>
  swapFile((command) =>
    command.startsWith(name) ? Promise.resolve({ code: 1, stdout: "", stderr: "no" }) : undefined,
  );

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "wherry-swap-"));
  mkdirSync(join(root, "var/lib"), { recursive: true });
  write(zswap, "N\n");
  write("/proc/meminfo", "MemTotal: 2000000 kB\nMemAvailable: 1000000 kB\n");
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

const added = [
  "etc/systemd/system/var-lib-wherry.swapfile.swap",
  "etc/tmpfiles.d/wherry-zswap.conf",
  "var/lib/wherry.swapfile",
];
const steps = ["fallocate", "mkswap", "systemctl enable", "sync", "systemctl start"];

test("the file is private, and its removal restores the host", async () => {
  expect(await swapFile().add(size)).toEqual({ usesZswap: true });
  expect(files()).toEqual(added);
  expect(statSync(join(root, swapFilePath))).toMatchObject({ size, mode: 0o100600 });
  expect(await swapFile().remove()).toBe("Removed the swap file.");
  expect([files(), read(zswap), read("/proc/swaps")]).toEqual([[], "N", ownersSwap]);
});

test("a shutdown does not turn the swap off while the containers run", async () => {
  await swapFile().add(size);
  expect(read(`/${added[0]}`)).toContain("DefaultDependencies=no\nBefore=swap.target");
});

test("a command that loses a race leaves the other's file alone", async () => {
  await swapFile().add(size);
  await expect(failing("systemctl").add(size)).rejects.toThrow("another command");
  expect(files()).toEqual(added);
});

test("zswap that the owner turned on stays on", async () => {
  write(zswap, "Y\n");
  await swapFile().add(size);
  await swapFile().remove();
  expect(read(zswap)).toBe("Y\n");
});

test.each(steps)("if %s fails, nothing is left", async (step) => {
  await expect(failing(step).add(size)).rejects.toThrow("no swap file was added");
  expect([files(), read(zswap).trim()]).toEqual([[], "N"]);
});

test.each(steps)("a second run completes one that was interrupted at %s", async (step) => {
  const reached = Promise.withResolvers<void>();
  const hang = () => new Promise<never>(() => reached.resolve());
  void swapFile((command) => (command.startsWith(step) ? hang() : undefined)).add(size);
  await reached.promise;
  expect(swapFile().files()).not.toEqual([]);
  expect(await swapFile().add(2 * size)).toEqual({ usesZswap: true });
  expect([files(), statSync(join(root, swapFilePath)).size]).toEqual([added, 2 * size]);
});

test.each([
  ["fails", 0, "failed: no"],
  ["would run out of memory", 900_000, "do not fit"],
])("if swapoff %s, the next boot deletes the file, unless it is added again", async (_name, usedKib, reason) => {
  await swapFile().add(size);
  setActive(usedKib);
  expect(await failing("swapoff").remove()).toContain(reason);
  expect(files()).toEqual(["etc/tmpfiles.d/wherry-swap-removal.conf", "var/lib/wherry.swapfile"]);
  await swapFile().keep();
  expect(files()).toEqual(added);
});
