/**
 * Run by ipv6.test.ts inside a network namespace: `unshare -n -m bun ipv6_scenario.ts`. The host starts without IPv6,
 * and then gets it from a router advertisement. Prints "done" or throws.
 */
import { strict as assert } from "node:assert";
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Forwarder } from "../../dns/forwarder.ts";
import { Resolver } from "../../dns/resolver.ts";
import { sleep } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";
import { realClock as clock } from "../../env/real/clock.ts";
import { hostIpv6Addresses, readIpv6Table } from "../../env/real/net/ipv6_addresses.ts";
import { addHostLocalNodeIp } from "../../env/real/net/ipv6_only_host.ts";
import { realRandom } from "../../env/real/random.ts";
import { podIpv6Of } from "../../lib/node_ipv6.ts";
import { hostIpv6Reader } from "../../node/network/real/host_ipv6.ts";
import { createPodNetwork } from "../../node/network/real/pod_network.ts";
import { Dataplane } from "../../proxy/dataplane/dataplane.ts";
import { LinuxNetwork } from "../../proxy/dataplane/nftables/host_network.ts";
import { PrivatePorts } from "../../proxy/dataplane/private_ports.ts";
import { bunTcp } from "../../proxy/dataplane/relay/tcp_bun.ts";
import { bunUdp } from "../../proxy/dataplane/relay/udp_sockets.ts";
import { proxyState } from "../../proxy/state.test_support.ts";
import type { Ipv6Port } from "../../proxy/state.ts";

const log: Log = { debug() {}, info() {}, warn: console.error, error: console.error, with: () => log };
const host = process.pid;
/** With a socket as its input, bash would first run .bashrc, which can outlast a probe. */
const enter = (pid: number, script: string) => ["-t", String(pid), "-n", "bash", "--norc", "-ec", script];
const sh = (pid: number, script: string) =>
  execFileSync("nsenter", enter(pid, script), { encoding: "utf8", stdio: "pipe" });

/** Resolves to the answer of ipv6_peer.ts, or to "" if there is none. */
function ask(from: number, address: string, port = 8080, protocol = "tcp", seconds = 20): Promise<string> {
  const script = `exec 3<>/dev/${protocol}/${address}/${port}; ${protocol === "udp" ? "echo >&3;" : ""} head -1 <&3`;
  return new Promise((resolve) =>
    execFile("timeout", [String(seconds), "nsenter", ...enter(from, script)], (_, stdout) => resolve(stdout.trim())),
  );
}
const assertClosed = async (why: string, from: number, address: string, port = 8080, protocol = "tcp") =>
  assert.equal(await ask(from, address, port, protocol, 0.5), "", why);

async function until(what: string, condition: () => boolean): Promise<void> {
  for (const endMs = performance.now() + 60_000; !condition(); await sleep(clock, 50))
    assert(performance.now() < endMs, `timed out waiting for ${what}`);
}

const peers = [0, 1, 2, 3].map(() =>
  spawn("unshare", ["-n", process.execPath, join(import.meta.dirname, "ipv6_peer.ts")], { stdio: "pipe" }),
);
try {
  await Promise.all(peers.map(({ stdout }) => once(stdout, "data")));
  const [router = 0, neighbour = 0, web = 0, other = 0] = peers.map(({ pid }) => pid);
  const noDad = "sysctl -qw net.ipv6.conf.default.accept_dad=0; ip link set lo up";
  for (const pid of [host, router, neighbour]) sh(pid, noDad);
  for (const pid of [web, other]) sh(pid, "sysctl -qw net.ipv6.conf.default.disable_ipv6=1");
  for (const [device, pid] of Object.entries({ up0: router, lan0: neighbour })) {
    sh(host, `ip link add ${device} type veth peer name eth0 netns ${pid}; ip link set ${device} up`);
    sh(pid, "ip link set eth0 up");
  }
  sh(router, "sysctl -qw net.ipv6.conf.all.forwarding=1; ip address add 2001:db8:1::1/64 dev eth0");
  sh(router, "ip address add 2001:db8:9::9/128 dev lo");

  const cidrs = { podCidr: "10.42.0.0/24", clusterCidr: "10.42.0.0/16", serviceCidr: "10.43.0.0/16" };
  const startNetwork = async () => {
    const started = createPodNetwork(log, "169.254.43.1", "/nowhere/wireguard.key");
    await started.prepareNode(cidrs);
    await started.attach("web", web, "10.42.0.2/24", { mayUseIpv6: true });
    await started.attach("other", other, "10.42.0.3/24", { mayUseIpv6: true });
    return started;
  };
  const isForwarding = () => readFileSync("/proc/sys/net/ipv6/conf/all/forwarding", "utf8") === "1\n";
  const hasIpv6 = (pid: number) => sh(pid, "ip -6 address show dev eth0") !== "";
  const earlier = await startNetwork();
  await earlier.restrictIpv6(new Set());
  assert.deepEqual([isForwarding(), hasIpv6(web), readIpv6Table().includes("wherry0")], [false, false, false]);
  assert.doesNotMatch(sh(host, "nft list tables"), /ip6|ipv6/, "a host without IPv6 gets no rules for it");

  const advertise = () =>
    until("a default route", () => {
      peers[0]?.stdin.write("\n");
      return sh(host, "ip -6 route show default").includes("proto ra");
    });
  await advertise();
  const [address = ""] = hostIpv6Addresses();
  sh(host, "ip address add 2001:db8:2::1/64 dev lan0");
  sh(neighbour, "ip address add 2001:db8:2::2/64 dev eth0; ip -6 route add default via 2001:db8:2::1");
  sh(router, `ip route add 2001:db8:2::/64 via ${address}; ip route add fd77:6865:7272::/48 via ${address}`);

  // As after an upgrade: the pods run, and the policies are not known yet.
  let network = await startNetwork();
  assert.deepEqual([isForwarding(), hasIpv6(web)], [true, false]);
  assert.match(sh(host, "ip -6 route show default"), /proto ra/, "the advertised route stays");
  sh(host, "ip -6 route flush default");
  await advertise();
  await network.restrictIpv6(new Set(["10.42.0.3"]));
  assert.equal(await ask(web, "2001:db8:9::9"), address, "a pod reaches an IPv6 host as the node");
  assert.equal(hasIpv6(other), false);
  const ownSetup = `ip address add ${podIpv6Of("10.42.0.9")}/128 dev eth0 nodad; ip -6 route add default via fe80::1 dev eth0`;
  sh(other, `sysctl -qw net.ipv6.conf.eth0.disable_ipv6=0; ${ownSetup}`);
  await assertClosed("a restricted pod cannot give itself IPv6", other, "2001:db8:9::9");
  sh(other, "sysctl -qw net.ipv6.conf.eth0.disable_ipv6=1");
  await network.restrictIpv6(new Set());
  assert.equal(await ask(other, "2001:db8:1::1", 8080, "udp"), address);

  const hostServer = Bun.listen({
    hostname: "::",
    port: 8080,
    socket: { open: (socket) => void socket.end("host\n"), data() {} },
  });
  const webLinkLocal = /inet6 (fe80\S+)\//.exec(sh(web, "ip -6 address show dev eth0"))?.[1];
  const assertConfined = () =>
    Promise.all([
      assertClosed("pod to pod", other, podIpv6Of("10.42.0.2")),
      assertClosed("pod to pod, link-local", other, `${webLinkLocal}%eth0`),
      assertClosed("pod to node", other, address),
      assertClosed("pod to node, link-local", other, "fe80::1%eth0"),
      assertClosed("neighbour to pod", router, podIpv6Of("10.42.0.2")),
      assertClosed("the host is no router", neighbour, "2001:db8:9::9"),
    ]);
  assert.equal(await ask(router, address), "host");
  await assertConfined();
  assert.deepEqual((await network.restore()).restored, [], "the rules are stable");

  // A restart remembers who turned forwarding on, and a firewall reload is repaired.
  network = await startNetwork();
  await network.restrictIpv6(new Set());
  sh(host, "nft flush ruleset; ip6tables -P FORWARD DROP");
  await network.restore();
  assert.equal(await ask(web, "2001:db8:9::9"), address, "the FORWARD chain is opened for pods");
  sh(host, "ip6tables -P FORWARD ACCEPT; ip6tables -A INPUT -p tcp -j ACCEPT");
  await assertConfined();
  await network.restrictIpv6(new Set(["10.42.0.2"]));
  assert.equal(hasIpv6(web), false, "a new policy takes IPv6 away");

  sh(host, "ip6tables -F INPUT; ip6tables -A INPUT -p ipv6-icmp -j ACCEPT; ip6tables -P INPUT DROP");
  const proxy = new Dataplane({
    tcp: bunTcp,
    udp: bunUdp,
    clock,
    log,
    maxConnections: 100,
    maxFlows: 100,
    network: new LinuxNetwork(),
    ports: new PrivatePorts(),
    resolver: new Resolver({
      clock,
      forwarder: new Forwarder({ exchange: () => assert.fail(), clock, random: realRandom }),
      servers: () => [],
    }),
    loadHttp: () => assert.fail(),
  });
  const port = (number: number, fields: Partial<Ipv6Port> = {}): Ipv6Port => ({
    protocol: "TCP",
    port: number,
    allowLists: [],
    keptAddresses: [],
    endpoints: [{ address: "10.42.0.2", port: 8080 }],
    ...fields,
  });
  const restricted = port(81, { allowLists: [["2001:db8::/32", "2001:db8:2::/64"], ["2001:db8:2::/64"]] });
  const ipv6Ports = [
    port(80),
    port(53, { protocol: "UDP" }),
    restricted,
    port(82, { keptAddresses: [address, "::1"], allowLists: [["::/0"]] }),
  ];
  await proxy.apply(proxyState({ ipv6Ports }));
  for (const [from, to] of [
    [router, address],
    [neighbour, "2001:db8:2::1"],
    [host, "::1"],
  ] as const) {
    assert.equal(await ask(from, to, 80), "10.42.0.1", `TCP to ${to}`);
    assert.equal(await ask(from, to, 53, "udp"), "10.42.0.1", `UDP to ${to}`);
  }
  assert.equal(await ask(neighbour, address, 81), "10.42.0.1");
  assert.equal(await ask(neighbour, "2001:db8:2::1", 82), "10.42.0.1");
  const privatePort = /tcp dport 81 .*\]:(\d+)/.exec(sh(host, "nft list ruleset ip6"))?.[1];
  sh(host, "ip6tables -P INPUT ACCEPT");
  await Promise.all([
    assertClosed("a client outside one of the lists", router, address, 81),
    assertClosed("the relay's own port", router, "fd77:6865:7272:1::1", Number(privatePort)),
    assertClosed("a host process's address", neighbour, address, 82),
    assertClosed("a pod", other, address, 80),
  ]);
  const readHost = () => hostIpv6Reader(clock)();
  assert.deepEqual(await readHost(), { sockets: [{ protocol: "TCP", address: "::", port: 8080 }], hasOwnRules: false });
  sh(host, "iptables -N DOCKER-USER; iptables -A DOCKER-USER -p tcp --dport 80 -j DROP");
  assert.equal((await readHost())?.hasOwnRules, true);
  const restart = async () => {
    network = await startNetwork();
    await network.restrictIpv6(new Set());
    return [network.closedToIpv6(), hasIpv6(other)];
  };
  assert.deepEqual(await restart(), [["pods", "ports"], false], "IPv6 would bypass the owner's rules");
  sh(host, "ip6tables -N DOCKER-USER; ip6tables -I FORWARD -j DOCKER-USER");
  sh(host, "ip6tables -I DOCKER-USER -i wherry0 -d 2001:db8:9::/48 -j REJECT");
  sh(host, "ip6tables -A FORWARD -i wherry0 -d 2001:db8:2::/64 -j REJECT");
  await network.restore();
  assert.equal(await ask(other, "2001:db8:1::1"), address, "the owner has repeated the rules");
  await assertClosed("a rule in DOCKER-USER", other, "2001:db8:9::9");
  await assertClosed("a rule in FORWARD", other, "2001:db8:2::2");
  sh(host, "ip6tables -F FORWARD; ip6tables -F DOCKER-USER");
  await addHostLocalNodeIp();
  assert.deepEqual(await restart(), [[], true], "IPv4 rules close nothing on a host with only IPv6");
  await proxy.apply(proxyState());
  await assertClosed("a port that is no longer published", router, address, 80);

  hostServer.stop();
  await proxy.stop({ removeRules: true });
  await network.tearDownNode();
  assert.equal(isForwarding(), false);
  assert.doesNotMatch(sh(host, "nft list ruleset; ip address"), /wherry|fd77/);
  writeFileSync(1, "done\n");
} finally {
  for (const peer of peers) peer.kill();
}
process.exit(0);
