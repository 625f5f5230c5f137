/** Checks a worker node under systemd. */
import { installUnit } from "../node_on_vm.ts";
import { VirtualMachine } from "../virtual_machine.ts";
import { apply, type Check, lanAddress, pod, untilOutputMatches, untilServed } from "./check.ts";

export const agent: Check = {
  name: "agent",
  description: "an agent joins, runs a pod again after a power cut, and stays stopped once it is removed",
  async run({ machine, options }) {
    const lan = { ...options.lan, address: `${lanAddress(13)}/24` };
    const worker = await VirtualMachine.start({ ...options, name: "worker", disks: [], lan });
    try {
      const token = (await machine.run("wherry token create --role agent")).trim();
      const settings = { WHERRY_AGENT: "true", WHERRY_SERVER: `https://${lanAddress(11)}:6443`, WHERRY_TOKEN: token };
      await installUnit(worker, settings);
      await untilOutputMatches(machine, "wherry get node worker", / Ready /);
      await apply(machine, pod("on-worker", { nodeName: "worker" }));
      await untilServed(machine, "on-worker");
      await worker.cut();
      await worker.boot();
      await untilServed(machine, "on-worker");
      await machine.run("wherry member remove worker");
      await untilOutputMatches(worker, "systemctl show -p ActiveState wherry", /=failed/);
    } finally {
      await worker.remove();
    }
  },
};
