/** Checks swap on a host with systemd and cgroups v2, where `wherry doctor --swap` has run and Wherry is ready. */
import { deepEqual, equal, match, notEqual, ok } from "node:assert/strict";
import { until } from "../node_on_vm.ts";
import type { VirtualMachine } from "../virtual_machine.ts";

const swapFile = "/var/lib/wherry.swapfile";

/** The swap limit of each daemon's cgroup. The fencing guard runs only with replicated volumes. */
async function daemonLimits(vm: VirtualMachine): Promise<string[]> {
  const units = "wherry.service docker.service containerd.service wherry-*.scope";
  const limits = await vm.run(
    `cd /sys/fs/cgroup/system.slice; for unit in ${units}; do cat $unit/memory.swap.max; done`,
  );
  return [...new Set(limits.trim().split("\n"))];
}

/** "Y" or "N". Empty if the kernel has no zswap, as Debian's cloud kernel. */
const zswapState = async (vm: VirtualMachine) =>
  (await vm.run("test ! -d /sys/module/zswap || cat /sys/module/zswap/parameters/enabled")).trim();

const untilResident = (vm: VirtualMachine) =>
  until("the daemons to be kept in memory", async () => (await daemonLimits(vm)).join() === "0");

/** Changes nothing, so it can be repeated after a reboot. At least one pod must be running. */
export async function checkSwap(vm: VirtualMachine): Promise<void> {
  equal((await vm.run("swapon --show=NAME --noheadings")).trim(), swapFile);
  equal((await vm.run(`stat -c %a ${swapFile}`)).trim(), "600");
  notEqual(await zswapState(vm), "N");
  await untilResident(vm);
  await vm.run("systemctl daemon-reload");
  deepEqual(await daemonLimits(vm), ["0"]);
  match(await vm.run("systemctl show -p OOMPolicy wherry"), /=continue/);
  // A limit of 0 on a slice would keep its containers from swapping.
  match(await vm.run("cat /sys/fs/cgroup/*.slice/memory.swap.max"), /^(max\n)+$/);
  ok((await vm.run("find /sys/fs/cgroup -name 'docker-*.scope'")).trim() !== "", "no pod is running");
}

/** Needs live-restore, or the pods restart. */
export async function checkSwapAfterDockerRestart(vm: VirtualMachine): Promise<void> {
  await vm.run("systemctl restart containerd docker");
  deepEqual(await daemonLimits(vm), ["0"]);
}

/** Uninstalls Wherry, so it comes last. */
export async function checkSwapAfterUninstall(vm: VirtualMachine): Promise<void> {
  match(await vm.run("wherry uninstall --yes"), /Removed the swap file/);
  equal((await vm.run("swapon --show --noheadings")).trim(), "");
  notEqual(await zswapState(vm), "Y");
  equal((await vm.run("find /etc /var/lib -maxdepth 4 -name '*wherry*swap*'")).trim(), "");
  for (const unit of ["docker", "containerd"])
    equal((await vm.run(`cat /sys/fs/cgroup/system.slice/${unit}.service/memory.swap.max`)).trim(), "max", unit);
}
