import { freePort } from "../../../src/env/real/real.test_support.ts";
import type { DiskImageOptions } from "../disk_image.ts";
import { installNode } from "../node_on_vm.ts";
import { VirtualMachine } from "../virtual_machine.ts";
import { apply, type CheckContext, lanAddress, pod, untilServed } from "./check.ts";

/** firewalld needs libpam-systemd, but debootstrap does not resolve that dependency. */
export const packages = [
  "nfs-kernel-server",
  "e2fsprogs",
  "quota",
  "ufw",
  "firewalld",
  "libpam-systemd",
  "wireguard-tools",
  "iperf3",
];

/** Starts a VM with an additional empty disk. The caller must remove the VM. */
export async function createContext(system: DiskImageOptions): Promise<CheckContext> {
  const lan = { port: await freePort(), address: `${lanAddress(11)}/24` };
  const options = { ...system, packages, disabled: ["firewalld"], disks: [1], lan };
  return { vm: await VirtualMachine.start(options), options };
}

export async function installAndDeploy({ vm }: CheckContext): Promise<void> {
  await installNode(vm, { WHERRY_SHUTDOWN_GRACE_PERIOD: "120s" });
  await vm.run("wherry create deployment web --image=nginx:1.27 --port=80 && wherry expose deployment web");
  await apply(vm, pod("asker"));
  await untilServed(vm);
}
