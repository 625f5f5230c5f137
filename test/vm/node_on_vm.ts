/** Installs Wherry on a VM with the manual steps of docs/guides/install.md. */
import { readFileSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import Docker from "dockerode";
import { systemdUnit } from "../../packaging/systemd_unit.ts";
import { loadTestImages } from "../../scripts/test_images.ts";
import { eventually } from "../e2e/support/command.ts";
import { executable } from "../e2e/support/node_under_test.ts";
import type { VirtualMachine } from "./virtual_machine.ts";

/**
 * Polls an emulated server until the condition holds, with a long timeout and with pauses that let it make progress.
 */
export function until<T>(description: string, condition: () => Promise<T | undefined | false>): Promise<T> {
  const paced = async () => {
    await delay(2000);
    return condition();
  };
  return eventually(description, paced, 2_700_000);
}

/** Prints a step with its time and the VM's memory. */
export async function report(vm: VirtualMachine, step: string): Promise<void> {
  const memory = await vm.run(`awk '/^Mem(Total|Available)/ { printf " %s %d MB", $1, $2 * 0.001024 }' /proc/meminfo`);
  console.log(`${String(Math.round(performance.now() / 1000)).padStart(5)} s  ${step};${memory}`);
}

export function untilReady(vm: VirtualMachine): Promise<string> {
  return until("the node", () => vm.run("wherry get --raw /readyz"));
}

/** Installs Wherry as `installWithoutStart` does, starts the service, and resolves when the node is ready. */
export async function installNode(...options: Parameters<typeof installWithoutStart>): Promise<void> {
  const [vm] = options;
  await installWithoutStart(...options);
  await vm.run("systemctl enable --now wherry");
  await untilReady(vm);
}

/**
 * Installs the executable, the systemd unit and the test images. `settings` are environment variables for the service,
 * such as WHERRY_POD_NETWORK.
 */
export async function installWithoutStart(
  vm: VirtualMachine,
  settings: Readonly<Record<string, string>> = {},
  { appliesFixes = false, addsSwap = false } = {},
): Promise<void> {
  await vm.put("/usr/local/bin/wherry", readFileSync(executable), "755");
  if (appliesFixes) await vm.run("wherry doctor --before-install --fix --yes");
  // The installer runs this for --swap.
  if (addsSwap) await vm.run("wherry doctor --swap");
  await vm.put("/etc/systemd/system/wherry.service", systemdUnit());
  const lines = Object.entries(settings).map(([name, value]) => `Environment=${name}=${value}\n`);
  await vm.run("mkdir -p /etc/systemd/system/wherry.service.d");
  await vm.put("/etc/systemd/system/wherry.service.d/settings.conf", `[Service]\n${lines.join("")}`);
  await loadTestImages(new Docker({ socketPath: await vm.forward("/var/run/docker.sock") }));
  await vm.run("systemctl daemon-reload");
}
