/** Checks that Wherry tolerates host changes: firewalls, a new IP address and a reboot. */
import { untilReady } from "../node_on_vm.ts";
import { apply, type Check, lanAddress, pod, untilOutputMatches, untilServed } from "./check.ts";

const statusCommand = "wherry status";

export const hostChecks: readonly Check[] = [
  {
    name: "flush",
    description: "Services and masquerading recover after Debian's nftables.conf flushes all rules",
    async run({ vm }) {
      await vm.run("systemctl restart nftables");
      await untilOutputMatches(vm, "nft list table ip wherry_pods", /masquerade/);
      await untilServed(vm);
      await untilOutputMatches(vm, statusCommand, /Ready/);
    },
  },
  {
    name: "ufw",
    description: "pods reach DNS, Services and the API when ufw denies incoming and routed traffic",
    async run({ vm }) {
      await vm.run("ufw allow ssh && ufw --force enable");
      try {
        await untilServed(vm);
        await untilOutputMatches(vm, statusCommand, /Ready/);
      } finally {
        await vm.run("ufw disable");
      }
    },
  },
  {
    name: "firewalld",
    description: "DNS, Services, pod-to-pod traffic and node ports work with firewalld, also after a reload",
    async run({ vm }) {
      const neighbour = "ip netns exec neighbour";
      await vm.run(
        [
          "wherry expose deployment web --name open --type NodePort",
          "ip netns add neighbour && ip link add near type veth peer name far netns neighbour",
          "ip address add 198.51.100.1/24 dev near && ip link set near up",
          `${neighbour} ip address add 198.51.100.2/24 dev far && ${neighbour} ip link set far up`,
        ].join(" && "),
      );
      const port = await vm.run("wherry get service open -o jsonpath={.spec.ports[0].nodePort}");
      const web = await vm.run("wherry get pods -l app=web -o jsonpath={.items[0].status.podIP}");
      try {
        for (const change of ["systemctl start firewalld", "firewall-cmd --reload"]) {
          await vm.run(change);
          await untilOutputMatches(vm, `wherry exec asker -- timeout 30 wget -qO- http://${web}`, /Welcome to nginx/);
          await untilServed(vm);
          await untilOutputMatches(vm, `${neighbour} curl -sS -m 30 http://198.51.100.1:${port}`, /Welcome to nginx/);
          // The firewall still blocks other ports, such as the API server's.
          await untilOutputMatches(vm, `${neighbour} curl -sk -m 30 https://198.51.100.1:6443; echo $?`, /^7$/m);
          await untilOutputMatches(vm, statusCommand, /Ready/);
        }
      } finally {
        await vm.run("systemctl stop firewalld; ip netns del neighbour; wherry delete service open");
      }
    },
  },
  {
    name: "legacy",
    description: "pods reach DNS, Services and the API when iptables-legacy blocks INPUT",
    async run({ vm }) {
      const accepted = ["-i lo", "-p tcp --dport 22", "-m conntrack --ctstate ESTABLISHED,RELATED"];
      const rules = accepted.map((match) => `iptables-legacy -A INPUT ${match} -j ACCEPT`);
      await vm.run([...rules, "iptables-legacy -P INPUT DROP"].join(" && "));
      try {
        await untilServed(vm);
      } finally {
        await vm.run("iptables-legacy -P INPUT ACCEPT && iptables-legacy -F INPUT");
      }
    },
  },
  {
    name: "address",
    description: "the Node and the kubernetes Service follow a change of the host's IP address",
    async run({ vm }) {
      const addresses = "{.items[0].status.addresses[0].address} {.items[1].subsets[0].addresses[0].ip}";
      for (const address of [lanAddress(21), lanAddress(11)]) {
        const change = `ip address flush dev eth1 && ip address add ${address}/24 dev eth1`;
        await vm.run(`${change} && ip route replace default dev eth1`);
        const command = `wherry get node/boat endpoints/kubernetes -o jsonpath='${addresses}'`;
        await untilOutputMatches(vm, command, new RegExp(`^${address} ${address}$`));
        await untilServed(vm);
      }
    },
  },
  {
    name: "shutdown",
    description: "shutdown waits for a slow pod beyond logind's default delay, and the node recovers after the reboot",
    async run({ vm }) {
      const script = "trap 'sleep 20; echo in order >/root/ended; sync; exit' TERM; echo waits; sleep 86400 & wait";
      const volumes = [{ name: "root", hostPath: { path: "/root" } }];
      const container = { command: ["sh", "-c", script], volumeMounts: [{ name: "root", mountPath: "/root" }] };
      await apply(vm, pod("slow", { terminationGracePeriodSeconds: 100, volumes }, container));
      await untilOutputMatches(vm, "wherry logs slow", /waits/);
      await untilOutputMatches(vm, "systemd-inhibit --list", /wherry/);
      await vm.reboot();
      await untilReady(vm);
      await untilOutputMatches(vm, "cat /root/ended", /in order/);
      await untilOutputMatches(vm, "wherry get pod slow -o jsonpath={.status.reason}", /Terminated/);
      await vm.run("wherry delete pods slow asker");
      await apply(vm, pod("asker"));
      await untilServed(vm);
    },
  },
];
