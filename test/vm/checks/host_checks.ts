/** Checks that Wherry tolerates host changes: firewalls, a new IP address and a reboot. */
import { untilReady } from "../node_on_vm.ts";
import { apply, type Check, lanAddress, pod, untilOutputMatches, untilServed } from "./check.ts";

const mustBeWell = "wherry status";

export const hostChecks: readonly Check[] = [
  {
    name: "flush",
    description: "Services and masquerading recover after Debian's nftables.conf flushes all rules",
    async run({ machine }) {
      await machine.run("systemctl restart nftables");
      await untilOutputMatches(machine, "nft list table ip wherry_pods", /masquerade/);
      await untilServed(machine);
      await untilOutputMatches(machine, mustBeWell, /Ready/);
    },
  },
  {
    name: "ufw",
    description: "pods reach DNS, Services and the API when ufw denies incoming and routed traffic",
    async run({ machine }) {
      await machine.run("ufw allow ssh && ufw --force enable");
      try {
        await untilServed(machine);
        await untilOutputMatches(machine, mustBeWell, /Ready/);
      } finally {
        await machine.run("ufw disable");
      }
    },
  },
  {
    name: "firewalld",
    description: "DNS, Services, pod-to-pod traffic and node ports work with firewalld, also after a reload",
    async run({ machine }) {
      const neighbour = "ip netns exec neighbour";
      await machine.run(
        [
          "wherry expose deployment web --name open --type NodePort",
          "ip netns add neighbour && ip link add near type veth peer name far netns neighbour",
          "ip address add 198.51.100.1/24 dev near && ip link set near up",
          `${neighbour} ip address add 198.51.100.2/24 dev far && ${neighbour} ip link set far up`,
        ].join(" && "),
      );
      const port = await machine.run("wherry get service open -o jsonpath={.spec.ports[0].nodePort}");
      const web = await machine.run("wherry get pods -l app=web -o jsonpath={.items[0].status.podIP}");
      try {
        for (const change of ["systemctl start firewalld", "firewall-cmd --reload"]) {
          await machine.run(change);
          await untilOutputMatches(
            machine,
            `wherry exec asker -- timeout 30 wget -qO- http://${web}`,
            /Welcome to nginx/,
          );
          await untilServed(machine);
          await untilOutputMatches(
            machine,
            `${neighbour} curl -sS -m 30 http://198.51.100.1:${port}`,
            /Welcome to nginx/,
          );
          // The firewall still blocks other ports, such as the API server's.
          await untilOutputMatches(machine, `${neighbour} curl -sk -m 30 https://198.51.100.1:6443; echo $?`, /^7$/m);
          await untilOutputMatches(machine, mustBeWell, /Ready/);
        }
      } finally {
        await machine.run("systemctl stop firewalld; ip netns del neighbour; wherry delete service open");
      }
    },
  },
  {
    name: "legacy",
    description: "pods reach DNS, Services and the API when iptables-legacy blocks INPUT",
    async run({ machine }) {
      const accepted = ["-i lo", "-p tcp --dport 22", "-m conntrack --ctstate ESTABLISHED,RELATED"];
      const rules = accepted.map((what) => `iptables-legacy -A INPUT ${what} -j ACCEPT`);
      await machine.run([...rules, "iptables-legacy -P INPUT DROP"].join(" && "));
      try {
        await untilServed(machine);
      } finally {
        await machine.run("iptables-legacy -P INPUT ACCEPT && iptables-legacy -F INPUT");
      }
    },
  },
  {
    name: "address",
    description: "the Node and the kubernetes Service follow a change of the host's IP address",
    async run({ machine }) {
      const addresses = "{.items[0].status.addresses[0].address} {.items[1].subsets[0].addresses[0].ip}";
      for (const address of [lanAddress(21), lanAddress(11)]) {
        const change = `ip address flush dev eth1 && ip address add ${address}/24 dev eth1`;
        await machine.run(`${change} && ip route replace default dev eth1`);
        const asked = `wherry get node/boat endpoints/kubernetes -o jsonpath='${addresses}'`;
        await untilOutputMatches(machine, asked, new RegExp(`^${address} ${address}$`));
        await untilServed(machine);
      }
    },
  },
  {
    name: "shutdown",
    description: "shutdown waits for a slow pod beyond logind's default delay, and the node recovers after the reboot",
    async run({ machine }) {
      const script = "trap 'sleep 20; echo in order >/root/ended; sync; exit' TERM; echo waits; sleep 86400 & wait";
      const volumes = [{ name: "root", hostPath: { path: "/root" } }];
      const container = { command: ["sh", "-c", script], volumeMounts: [{ name: "root", mountPath: "/root" }] };
      await apply(machine, pod("slow", { terminationGracePeriodSeconds: 100, volumes }, container));
      await untilOutputMatches(machine, "wherry logs slow", /waits/);
      await untilOutputMatches(machine, "systemd-inhibit --list", /wherry/);
      await machine.reboot();
      await untilReady(machine);
      await untilOutputMatches(machine, "cat /root/ended", /in order/);
      await untilOutputMatches(machine, "wherry get pod slow -o jsonpath={.status.reason}", /Terminated/);
      await machine.run("wherry delete pods slow asker");
      await apply(machine, pod("asker"));
      await untilServed(machine);
    },
  },
];
