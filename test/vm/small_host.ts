/** Runs workloads on a host with 1 GB of memory: `bun run small-host --help`. Requires dist/wherry. */
import { parseArgs } from "node:util";
import { report } from "./node_on_vm.ts";
import { checkApps } from "./small_host_apps.ts";
import { checkPods } from "./small_host_pods.ts";
import { VirtualMachine } from "./virtual_machine.ts";

const usage = `Usage: bun run small-host [OPTIONS]

For each part, boots a Debian VM with 1 GB of memory, systemd and cgroups v2, and installs dist/wherry with its default
settings and the fixes that the installer offers. Requires root, qemu-system-x86, debootstrap, openssh-client and restic.

Parts:
  pods  Without swap: runs 30 nginx pods and PostgreSQL, takes a backup with the database's volume, and uses the
        console. Then a pod without limits uses up all memory, first with the default settings and then with
        --kube-reserved. Wherry, Docker and the database must survive.
  apps  With --swap: checks --memory, --cpus and the memory ceiling. A service leaks until the kernel kills it, while
        another app serves. Then the apps grow beyond the memory, and the VM reboots.

Options:
  --only PART      Run only this part (default: both)
  --release NAME   Debian release: bookworm has Docker 20.10, trixie 26.1 (default: bookworm)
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
const parts = Object.entries({ pods: checkPods, apps: checkApps }).filter(([name]) => name === (only ?? name));
if (help || parts.length === 0) {
  console.log(usage);
  process.exit(help ? 0 : 2);
}

for (const [name, check] of parts) {
  const vm = await VirtualMachine.start({ ...image, memoryMb: 1024 });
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
