/** Checks pod traffic between two servers over WireGuard. */

import { installNode } from "../node_on_vm.ts";
import { VirtualMachine } from "../virtual_machine.ts";
import { apply, type Check, lanAddress, pod, untilOutputMatches, untilServed } from "./check.ts";

export const secondServer: Check = {
  name: "wireguard",
  description: "a second server joins, and pod traffic crosses WireGuard, also after a link outage and with firewalld",
  async run({ vm, options }) {
    const lan = { ...options.lan, address: `${lanAddress(12)}/24` };
    const other = await VirtualMachine.start({ ...options, name: "skiff", disks: [], lan });
    try {
      await installNode(other, {
        WHERRY_SERVER: `https://${lanAddress(11)}:6443`,
        WHERRY_TOKEN: (await vm.run("wherry token create")).trim(),
        WHERRY_POD_NETWORK: "wireguard",
      });
      await apply(vm, pod("far", { nodeName: "skiff" }));
      await untilServed(other, "far");
      await untilOutputMatches(other, "wg show all transfer", /\t[1-9]\d*\t[1-9]\d*\n/);
      const link = /\bdev (\S+)/.exec(await other.run("ip route get 10.42.0.2"))?.[1];
      await untilOutputMatches(other, `ip -details link show ${link}`, /wireguard/);
      await other.run(`ip link set ${link} down && ifdown eth1 && ifup eth1`);
      await untilServed(other, "far");
      const ports = "firewall-cmd --add-port=6443/tcp --add-port=2380/tcp";
      // Delete the UDP conntrack entries, because established flows would bypass the new firewall.
      await vm.run(`systemctl start firewalld && ${ports} && conntrack -D -p udp; true`);
      await untilOutputMatches(vm, "firewall-cmd --list-rich-rules", new RegExp(lanAddress(12)));
      await untilServed(other, "far");
      await vm.run("systemctl stop firewalld && wherry member remove skiff");
    } finally {
      await other.remove();
    }
  },
};
