/**
 * A scenario that firewall.test.ts runs as `unshare -n bun firewall_scenario.ts BACKEND`. It sets up a node, a pod, and
 * a neighbouring host on the node's link. The node has the kernel rules of the kubelet and the proxy. It also has a
 * default-deny firewall, which still contains the accept rules that Wherry 0.1.0 added. Prints "done" or throws. If
 * BACKEND is "firewalld", that daemon must already be running in this network namespace.
 */
import { strict as assert } from "node:assert";
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import net from "node:net";
import { join } from "node:path";
import type { Log } from "../../env/log.ts";
import { createPodNetwork } from "../../node/network/real/pod_network.ts";
import { type Element, elementsOf } from "../../proxy/dataplane/nftables/forwarding.ts";
import { LinuxNetwork } from "../../proxy/dataplane/nftables/host_network.ts";
import type { Listener } from "../../proxy/state.ts";
import type { Probe } from "./connect_probes.ts";

const backend = process.argv[2] ?? "nft";
const log: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => log };
const children: ChildProcess[] = [];
const runInNamespace = (pid: number, command: readonly string[]) =>
  execFileSync("nsenter", ["-t", String(pid), "-n", ...command], { encoding: "utf8", stdio: "pipe" });
const shell = (pid: number, ...lines: string[]) => runInNamespace(pid, ["sh", "-ec", lines.join("\n")]);
const nodePid = process.pid;

/** Starts a TCP server on port 8080 in a new network namespace, and returns its pid. */
async function startInNewNamespace(): Promise<number> {
  const listen =
    'require("node:net").createServer((s) => s.on("error", () => {})).listen(8080, "0.0.0.0", () => console.log("up"))';
  const child = spawn("unshare", ["-n", process.execPath, "-e", listen]);
  children.push(child);
  await once(child.stdout, "data");
  return child.pid ?? assert.fail("no process");
}

type Target = readonly [host: string, port: number, from?: string];

function checkReachability(pid: number, open: readonly Target[], closed: readonly Target[] = []): void {
  const probe = (timeoutMs: number) => (target: Target) => {
    const [host, port, localAddress] = target;
    return { host, port, timeoutMs, ...(localAddress === undefined ? {} : { localAddress }) } satisfies Probe;
  };
  const probes = JSON.stringify([...open.map(probe(20_000)), ...closed.map(probe(300))]);
  const results: unknown = JSON.parse(
    runInNamespace(pid, [process.execPath, join(import.meta.dirname, "connect_probes.ts"), probes]),
  );
  const reached = [...open, ...closed].filter((_, at) => Array.isArray(results) && results[at] === true);
  assert.deepEqual(reached, open);
}

/**
 * Sets up the default-deny firewall. Returns a shell command that opens the firewall to 192.0.2.1, or undefined if that
 * is not tested for this backend.
 */
function setUpFirewall(): string | undefined {
  if (backend === "firewalld") return undefined;
  if (backend.startsWith("iptables")) {
    const v4 = `${backend} -w`;
    const v6 = `${backend.replace("ip", "ip6")} -w`;
    const [podsAcceptArgs, proxyAcceptArgs] = ['"wherry pods"', "wherry-proxy"].map(
      (text) => `-m comment --comment ${text} -j ACCEPT`,
    );
    shell(
      nodePid,
      ...[v4, v6].flatMap((tool) => [`${tool} -P INPUT DROP`, `${tool} -P FORWARD DROP`]),
      `${v6} -A INPUT -p ipv6-icmp -j ACCEPT`,
      `${v4} -A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT`,
      `${v4} -I INPUT -d 169.254.43.1/32 -m conntrack --ctstate DNAT ${proxyAcceptArgs}`,
      ...["INPUT", "FORWARD"].map((chain) => `${v4} -I ${chain} -m connmark --mark 0x8000/0x8000 ${proxyAcceptArgs}`),
      ...["-i", "-o"].map((direction) => `${v4} -I FORWARD ${direction} wherry0 ${podsAcceptArgs}`),
    );
    return `${v4} -A INPUT -s 192.0.2.1 -j ACCEPT; ${v4} -A FORWARD -s 192.0.2.1 -j ACCEPT`;
  }
  const oldAcceptRules = (...matches: string[]) =>
    matches.map((match) => `${match} accept comment "wherry pods"\n`).join("");
  const dnat = backend === "nft-dnat" ? "ct status dnat accept\n" : "";
  const connmarkMatch = "ct mark & 0x8000 == 0x8000";
  const rules = `table inet site {
    chain inputs { type filter hook input priority filter; policy drop;
      ${oldAcceptRules("ip daddr 169.254.43.1 ct status dnat", connmarkMatch)}${dnat}ct state established accept; meta l4proto ipv6-icmp accept
    }
    chain forwards { type filter hook forward priority filter; policy drop;
      ${oldAcceptRules('iifname "wherry0"', 'oifname "wherry0"', connmarkMatch)}${dnat}
    }
  }
  table ip6 site { chain inputs { type filter hook input priority filter; policy drop; meta l4proto ipv6-icmp accept; }; }`;
  shell(nodePid, `nft -f - <<'END'\n${rules}\nEND`);
  if (dnat !== "") return undefined;
  return "for chain in inputs forwards; do nft add rule inet site $chain ip saddr 192.0.2.1 accept; done";
}

try {
  const [neighbourPid, podPid] = await Promise.all([startInNewNamespace(), startInNewNamespace()]);
  // The node's IP is 192.0.2.2, which is deliberately not the primary address of its interface. The neighbour plays
  // three roles:
  // - a host outside the cluster (192.0.2.1)
  // - another node (192.0.2.3) with a pod (10.42.1.5)
  // - a host that spoofs pod addresses
  shell(
    nodePid,
    `ip link set lo up; ip link add up0 type veth peer name up0 netns ${neighbourPid}; ip link set up0 up`,
    "ip address add 192.0.2.9/24 dev up0; ip address add 192.0.2.2/24 dev up0; ip address add 2001:db8::2/64 dev up0 nodad",
    "ip route add default via 192.0.2.1; sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.up0.rp_filter=0",
  );
  const spoofedAddresses = ["10.42.0.77", "10.42.9.9"];
  shell(
    neighbourPid,
    "ip link set lo up; ip link set up0 up; ip address add 2001:db8::1/64 dev up0 nodad",
    "ip address add 192.0.2.1/24 dev up0; ip address add 192.0.2.3/24 dev up0; ip route add 10.42.0.0/15 via 192.0.2.2",
    ...["10.42.1.5", ...spoofedAddresses].map((address) => `ip address add ${address}/32 dev lo`),
    "nft add table ip peer; nft 'add chain ip peer in { type filter hook input priority 0; }'",
    "nft add rule ip peer in ip saddr 192.0.2.9 ip daddr 10.42.1.5 drop",
  );
  // Listen on the ports of the API, DNS and Ingress, and on a port that the firewall keeps closed.
  for (const port of [6443, 5353, 80, 22])
    await once(
      net
        .createServer((socket) => socket.on("error", () => {}))
        .listen(port, "::")
        .unref(),
      "listening",
    );
  const allowOutsideHostCommand = setUpFirewall();

  const cidrs = { clusterCidr: "10.42.0.0/16", serviceCidr: "10.43.0.0/16" };
  const privateAddress = "169.254.43.1";
  const podCidr = "10.42.0.0/24";
  const podNetwork = createPodNetwork(log, privateAddress, "/nowhere/wireguard.key");
  await podNetwork.prepareNode({ podCidr, ...cidrs });
  await podNetwork.attach("uid-1", podPid, "10.42.0.2/24");
  const peer = { nodeName: "peer", podCidr: "10.42.1.0/24", via: "192.0.2.3", mode: "auto" } as const;
  await podNetwork.setRoutes([peer], { nodeIp: "192.0.2.2", podCidr });

  const serviceElements = (frontend: Listener["frontend"], address: string, port = 8080) => {
    const exposure = frontend.type === "nodePort" ? "outside" : "cluster";
    return elementsOf(
      { key: "", protocol: "TCP", frontend, exposure, endpoints: [{ address, port }] },
      true,
      () => undefined,
    );
  };
  const elements: Element[] = [
    ...serviceElements({ type: "clusterIP", address: "10.43.0.9", port: 80 }, "10.42.0.2"),
    ...serviceElements({ type: "clusterIP", address: "10.43.0.8", port: 80 }, "10.42.1.5"),
    ...serviceElements({ type: "clusterIP", address: "10.43.0.1", port: 443 }, "192.0.2.2", 6443),
    ...serviceElements({ type: "nodePort", port: 30080 }, "10.42.0.2"),
    ...serviceElements({ type: "nodePort", port: 30081 }, "10.42.1.5"),
    // The relay maps redirect traffic to a local port of the userspace proxy.
    { setName: "relays", key: "10.43.0.10 . tcp . 53", value: "5353" },
    { setName: "node_relays", key: "tcp . 80", value: "80" },
  ];
  const proxy = new LinuxNetwork();
  assert.ok(await proxy.supportsKernelForwarding());
  await proxy.prepare(cidrs.serviceCidr, privateAddress);
  await proxy.apply({
    kernelForwards: true,
    ...cidrs,
    privateAddress,
    elementGroups: new Map([["", elements]]),
    ipv6Ports: [80],
  });
  assert.deepEqual((await podNetwork.restore()).problems, []);
  assert.deepEqual([(await podNetwork.restore()).restored, await proxy.restore()], [[], []], "the rules are stable");

  const internalTargets: Target[] = [
    ["10.42.0.2", 8080],
    ["10.43.0.9", 80],
    ["10.43.0.8", 80],
    ["10.43.0.1", 443],
    ["10.43.0.10", 53],
  ];
  const publishedTargets: Target[] = [
    ["192.0.2.2", 30080],
    ["192.0.2.2", 30081],
    ["192.0.2.2", 80],
    ["2001:db8::2", 80],
  ];
  const fromCluster: Target[] = ["192.0.2.3", "10.42.1.5"].map((from) => ["10.42.0.2", 8080, from]);
  checkReachability(
    neighbourPid,
    [...publishedTargets, ...fromCluster],
    [...internalTargets, ["192.0.2.2", 22], ["2001:db8::2", 22]],
  );
  checkReachability(podPid, [
    ...internalTargets.filter(([host]) => host !== "10.43.0.9"),
    ["10.42.1.5", 8080],
    ["192.0.2.1", 8080],
  ]);
  checkReachability(nodePid, [
    ["10.42.0.2", 8080],
    ["10.42.1.5", 8080],
  ]);

  // Use nft counters to check that no spoofed packet arrives. A failed connection does not prove that, because replies
  // to a spoofed address never reach the sender anyway.
  const addCounterCommands = [
    "nft add table ip seen; nft 'add chain ip seen in { type filter hook input priority 200; }'",
    `nft 'add rule ip seen in ip saddr { ${spoofedAddresses.join(", ")} } counter'`,
  ];
  for (const pid of [nodePid, podPid]) shell(pid, ...addCounterCommands);
  const attempts = [...internalTargets, ["192.0.2.2", 80] as const];
  checkReachability(
    neighbourPid,
    [],
    spoofedAddresses.flatMap((from) => attempts.map(([host, port]): Target => [host, port, from])),
  );
  for (const pid of [nodePid, podPid]) assert.match(shell(pid, "nft list table ip seen"), /counter packets 0 /);

  if (allowOutsideHostCommand !== undefined) {
    shell(nodePid, allowOutsideHostCommand);
    checkReachability(
      neighbourPid,
      internalTargets.filter(([host]) => host !== "10.43.0.8"),
    );
  }

  if (backend.startsWith("iptables")) {
    const iptables = (...commands: string[]) => shell(nodePid, ...commands.map((args) => `${backend} -w ${args}`));
    const containerPid = await startInNewNamespace();
    shell(
      nodePid,
      `ip link add docker0 type veth peer name eth0 netns ${containerPid}; ip link set docker0 up`,
      "ip address add 172.17.0.1/16 dev docker0; nft add table ip docker",
      "nft 'add chain ip docker in { type nat hook prerouting priority dstnat; }'",
      "nft add rule ip docker in tcp dport 9090 dnat to 172.17.0.2:8080",
    );
    shell(
      containerPid,
      "ip link set eth0 up; ip address add 172.17.0.2/16 dev eth0; ip route add default via 172.17.0.1",
    );
    // Docker 20.10's chains, with the rules that Wherry 0.2.0 put above the owner's.
    iptables(
      "-F FORWARD",
      ...["USER", "ISOLATION-STAGE-2"].map((name) => `-N DOCKER-${name}`),
      "-A DOCKER-ISOLATION-STAGE-2 -o docker0 -j DROP",
      "-A FORWARD -j DOCKER-USER",
      '-A DOCKER-USER -i wherry0 -m comment --comment "wherry pods" -j ACCEPT',
      "-A DOCKER-USER -m connmark --mark 0x8000/0x9000 -m comment --comment wherry-proxy -j ACCEPT",
      "-N owner",
      "-A DOCKER-USER -j owner",
      "-A DOCKER-USER -j RETURN",
    );
    const restoreAll = async () => {
      const restored: string[] = [];
      // Legacy tables are checked on every third call.
      for (let round = 0; round < 3; round++)
        restored.push(...(await podNetwork.restore()).restored, ...(await proxy.restore()));
      return restored;
    };
    await restoreAll();
    assert.deepEqual(await restoreAll(), [], "the rules are stable");
    const local: Target = ["192.0.2.2", 30080];
    const remote: Target = ["192.0.2.2", 30081];
    const outside: Target = ["192.0.2.1", 8080];
    const clusterTargets: Target[] = [
      ["10.43.0.8", 80],
      ["10.42.1.5", 8080],
    ];
    checkReachability(podPid, [["192.0.2.2", 9090]], [["172.17.0.2", 8080]]);
    checkReachability(containerPid, [["10.43.0.9", 80]]);

    iptables("-A owner -i up0 -p tcp -m conntrack --ctorigdstport 30080 -j DROP");
    checkReachability(neighbourPid, [remote], [local]);

    iptables("-R owner 1 -i up0 ! -s 192.0.2.3 -j DROP");
    checkReachability(neighbourPid, [[local[0], local[1], "192.0.2.3"], ...fromCluster], [local, remote]);
    checkReachability(podPid, [...clusterTargets, outside]);

    iptables("-R owner 1 -j DROP", "-I owner -i wherry0 -o docker0 -j ACCEPT");
    checkReachability(podPid, [...clusterTargets, ["172.17.0.2", 8080]], [outside]);
    iptables("-F owner");
  }

  await proxy.remove();
  await podNetwork.tearDownNode();
  const listings = ["nft list ruleset", "iptables-legacy-save || true", "ip6tables-legacy-save || true"];
  assert.doesNotMatch(shell(nodePid, ...listings), /wherry/);
  console.log("done");
} finally {
  for (const child of children) child.kill("SIGKILL");
}
process.exit(0);
