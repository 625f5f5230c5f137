/** Runs workloads on a host with 1 GB or 512 MB of memory: `bun run small-host --help`. Requires dist/wherry. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { freePort } from "../../src/env/real/real.test_support.ts";
import { report } from "./node_on_vm.ts";
import { checkDailyWork } from "./small_host_512.ts";
import { checkApps } from "./small_host_apps.ts";
import { checkPods } from "./small_host_pods.ts";
import { VirtualMachine, type VirtualMachineOptions } from "./virtual_machine.ts";

const usage = `Usage: bun run small-host [OPTIONS]

For each part, boots a Debian VM with systemd and cgroups v2, and installs dist/wherry with its default settings and the
fixes that the installer offers. Requires root, qemu-system-x86, debootstrap, openssh-client and restic.

Parts with 1 GB of memory:
  pods  Without swap: runs 30 nginx pods and PostgreSQL, takes a backup with the database's volume, and uses the
        console. Then a pod without limits uses up all memory, first with the default settings and then with
        --kube-reserved. Wherry, Docker and the database must survive.
  apps  With --swap: checks --memory, --cpus and the memory ceiling. A service leaks until the kernel kills it, while
        another app serves. Then the apps grow beyond the memory, and the VM reboots.

Parts with 512 MB of memory, on Debian 13:
  512          With --swap: five small apps and PostgreSQL serve. No request may fail during a deploy of an image, a
               built-in backup, a restore of another app or an upgrade, and a build must be refused.
  512-no-swap  The same without swap.

Options:
  --only PART      Run only this part (default: all)
  --release NAME   Debian release with 1 GB: bookworm has Docker 20.10, trixie 26.1 (default: bookworm)
  --directory DIR  Cache for the 2 GB disk image (default: $TMPDIR/wherry-machine)`;

const { values } = parseArgs({
  options: {
    only: { type: "string" },
    release: { type: "string", default: "bookworm" },
    directory: { type: "string" },
    help: { type: "boolean", short: "h", default: false },
  },
});
const { help, only, ...image } = values;

interface Part {
  readonly machine: Partial<VirtualMachineOptions>;
  check(vm: VirtualMachine): Promise<void>;
}

async function partWith512Mb(addsSwap: boolean): Promise<Part> {
  const apiPort = await freePort();
  const httpsPort = await freePort();
  const forwardedPorts = new Map([
    [6443, apiPort],
    [443, httpsPort],
  ]);
  return {
    machine: { release: "trixie", packages: ["docker-buildx", "restic"], memoryMb: 512, forwardedPorts },
    async check(vm) {
      const directory = mkdtempSync(join(tmpdir(), "wherry-laptop-"));
      try {
        await checkDailyWork({ vm, directory, apiPort, httpsPort }, addsSwap);
      } finally {
        rmSync(directory, { recursive: true });
      }
    },
  };
}

const allParts: Readonly<Record<string, Part>> = {
  pods: { machine: { memoryMb: 1024 }, check: checkPods },
  apps: { machine: { memoryMb: 1024 }, check: checkApps },
  "512": await partWith512Mb(true),
  "512-no-swap": await partWith512Mb(false),
};
const parts = Object.entries(allParts).filter(([name]) => name === (only ?? name));
if (help || parts.length === 0) {
  console.log(usage);
  process.exit(help ? 0 : 2);
}

for (const [name, { machine, check }] of parts) {
  const vm = await VirtualMachine.start({ ...image, ...machine });
  try {
    await report(vm, `booted for the part "${name}"`);
    await check(vm);
  } catch (error) {
    console.error(await vm.run("journalctl -u wherry -n 40; dmesg | tail -20; wherry get pods -A").catch(String));
    throw error;
  } finally {
    await vm.remove();
  }
}
process.exit(0);
