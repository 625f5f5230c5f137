import { freePort } from "../../../src/env/real/real.test_support.ts";
import type { DiskImageOptions } from "../disk_image.ts";
import { installNode } from "../node_on_vm.ts";
import { VirtualMachine } from "../virtual_machine.ts";
import { apply, type CheckContext, lanAddress, pod, untilServed } from "./check.ts";

/** debootstrap does not find libpam-systemd, which firewalld needs, by itself. */
const packages = ["nfs-kernel-server", "e2fsprogs", "quota", "ufw", "firewalld", "libpam-systemd", "wireguard-tools"];

/** A machine with an empty disk to spare. Whoever gets it removes it. */
export async function createContext(system: DiskImageOptions): Promise<CheckContext> {
  const lan = { port: await freePort(), address: `${lanAddress(11)}/24` };
  const options = { ...system, packages, disabled: ["firewalld"], disks: [1], lan };
  return { machine: await VirtualMachine.start(options), options };
}

export async function installAndDeploy({ machine }: CheckContext): Promise<void> {
  await installNode(machine, { WHERRY_SHUTDOWN_GRACE_PERIOD: "120s" });
  await machine.run("wherry create deployment web --image=nginx:1.27 --port=80 && wherry expose deployment web");
  await apply(machine, pod("asker"));
  await untilServed(machine);
}
