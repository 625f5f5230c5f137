/**
 * Run by pod_network.test.ts inside a network namespace: `unshare -n -m bun pod_guards_scenario.ts`. Prints "done" or
 * throws. No packet leaves the namespace, and none is sent to the address of a real metadata service.
 */
import { strict as assert } from "node:assert";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import type { Log } from "../../../../env/log.ts";
import { linkLocalScript } from "../../../../policy/link_local/link_local_table.ts";
import { KernelLinkLocal, removeLinkLocalRules } from "../../../../policy/real/kernel_link_local.ts";
import { macOf } from "../../ip_pool.ts";
import { hostVethNameOf } from "../../veth_name.ts";
import { createPodNetwork } from "../pod_network.ts";

const log: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => log };
const shell = (script: string) => execFileSync("bash", ["--norc", "-ec", script], { encoding: "utf8", stdio: "pipe" });
const shellIn = (pid: number, script: string) =>
  spawnSync("nsenter", ["-t", String(pid), "-n", "bash", "--norc", "-ec", script], { encoding: "utf8" });
const mustIn = (pid: number, script: string) => assert.equal(shellIn(pid, script).stderr, "");

const children = [0, 1, 2, 3].map(() => spawn("unshare", ["-n", "sleep", "600"]));
const [router = 0, forger = 0, victim = 0, vpn = 0] = children.map(({ pid }) => pid);
const config = { podCidr: "10.42.0.0/24", clusterCidr: "10.42.0.0/16", serviceCidr: "10.43.0.0/16" };
const start = async () => {
  const network = createPodNetwork(log, "169.254.43.1", "/nowhere/wireguard.key");
  await network.prepareNode(config);
  return network;
};

/** Whether a frame that matches passes the pods' rules while `script` runs in the pod. */
function passes(pid: number, match: string, script: string): boolean {
  const chain = `chain in { type filter hook prerouting priority 0; ${match} counter; }`;
  shell(`nft 'table bridge seen { ${chain}; }'`);
  shellIn(pid, script);
  const listing = shell("nft list table bridge seen; nft delete table bridge seen");
  return !listing.includes("packets 0 ");
}

const sendTo = (address: string) => `echo x >/dev/udp/${address}/9`;
const withAddress = (script: string) =>
  `ip address add 10.42.0.77/32 dev eth0; trap 'ip address del 10.42.0.77/32 dev eth0' EXIT; ${script}`;
const forgesIpv4 = (pid: number) =>
  passes(
    pid,
    "ip saddr 10.42.0.77",
    withAddress(`ip neighbour replace 10.42.0.3 lladdr ${macOf("10.42.0.3")} dev eth0
      ip route add 10.42.0.3 dev eth0 src 10.42.0.77; ${sendTo("10.42.0.3")}`),
  );
const forgesArp = (pid: number) =>
  passes(
    pid,
    "arp saddr ip 10.42.0.77",
    withAddress(`ip neighbour del 10.42.0.99 dev eth0 || true
      ip route add 10.42.0.99 dev eth0 src 10.42.0.77; ${sendTo("10.42.0.99")}`),
  );

async function checkSources(): Promise<void> {
  const first = await start();
  await Promise.all([
    first.attach("forger", forger, "10.42.0.2/24"),
    first.attach("victim", victim, "10.42.0.3/24"),
    first.attach("vpn", vpn, "10.42.0.4/24", { mayRouteForOthers: true }),
  ]);
  assert.match(shellIn(forger, "timeout 3 bash -c ': >/dev/tcp/10.42.0.3/9'").stderr, /refused/);
  assert(passes(forger, "ip daddr 239.1.2.3", sendTo("239.1.2.3")), "multicast passes");
  assert(forgesIpv4(vpn) && forgesArp(vpn), "an exempt pod sends from other addresses");
  assert(!forgesIpv4(forger), "IPv4 with a false source is dropped");
  assert(!forgesArp(forger), "ARP with a false source is dropped");
  const takeMac = `ip link set eth0 address ${macOf("10.42.0.3")}; ${sendTo("239.1.2.3")}`;
  assert(
    !passes(forger, `iifname "${hostVethNameOf("forger")}" ip daddr 239.1.2.3`, takeMac),
    "a false MAC is dropped",
  );
  mustIn(forger, `ip link set eth0 address ${macOf("10.42.0.2")}`);

  const restarted = await start();
  await restarted.attach("victim", victim, "10.42.0.3/24");
  assert(!forgesIpv4(forger), "a pod that a new process has not attached yet stays checked");
  await restarted.restore();
  shell("nft flush chain bridge wherry_pods check_sources");
  assert(forgesIpv4(forger));
  for (let round = 0; round < 12; round++) await restarted.restore();
  assert(!forgesIpv4(forger), "the rules are restored");

  await restarted.detach("forger");
  assert.doesNotMatch(shell("nft list table bridge wherry_pods"), new RegExp(hostVethNameOf("forger")));
  await restarted.attach("forger", forger, "10.42.0.5/24");
  assert(passes(forger, "ip saddr 10.42.0.5", sendTo("239.1.2.3")), "a pod sends from its new address");
}

/** Both a closed port and the rules refuse a connection, so the packets are counted after the rules. */
function reaches(pid: number, address: string): boolean {
  const family = address.includes(":") ? "ip6" : "ip";
  const chains = ["forward", "input"].map(
    (hook) => `chain ${hook} { type filter hook ${hook} priority 100; ${family} daddr ${address} counter; };`,
  );
  shell(`nft 'table ${family} seen { ${chains.join(" ")} }'`);
  assert.match(shellIn(pid, `timeout 20 bash -c ': >/dev/tcp/${address}/9'`).stderr, /refused/);
  return /packets [1-9]/.test(shell(`nft list table ${family} seen; nft delete table ${family} seen`));
}

async function checkLinkLocal(): Promise<void> {
  shell(`ip link add up0 type veth peer name up1 netns ${router}; ip address add 192.0.2.2/24 dev up0
    ip link set up0 up; ip route add default via 192.0.2.1
    ip address add 169.254.43.1/32 dev lo; ip address add 169.254.77.8/32 dev lo`);
  mustIn(router, "ip address add 192.0.2.1/24 dev up1; ip address add 169.254.77.7/32 dev up1; ip link set up1 up");
  await new KernelLinkLocal().apply(["10.42.0.3"]);
  for (const address of ["169.254.77.7", "169.254.77.8"]) {
    assert(!reaches(victim, address), `${address} is closed`);
    assert(reaches(forger, address), `${address} stays open to other pods`);
  }
  for (const address of ["169.254.43.1", "192.0.2.1", "10.42.0.5"]) assert(reaches(victim, address), address);

  const restarted = new KernelLinkLocal();
  assert.deepEqual(await restarted.read(), ["10.42.0.3"]);
  assert.deepEqual(await restarted.restore(), []);
  await removeLinkLocalRules();
  assert(reaches(victim, "169.254.77.7"));
  assert.deepEqual(await restarted.restore(), ["nft table wherry-link-local"]);
  assert(!reaches(victim, "169.254.77.7"));
}

/** A documentation address takes the place of a metadata service's in the rules. */
async function checkIpv6(): Promise<void> {
  shell("ip address add 2001:db8::2/64 dev up0 nodad; ip -6 route add default via 2001:db8::1");
  mustIn(router, "for last in 1 7; do ip address add 2001:db8::$last/64 dev up1 nodad; done");
  const network = await start();
  await network.restrictIpv6(new Set());
  await network.attach("victim", victim, "10.42.0.3/24", { mayUseIpv6: true });
  await network.attach("forger", forger, "10.42.0.5/24", { mayUseIpv6: true });
  const script = linkLocalScript("ip6", ["10.42.0.3"]).replaceAll("fd00:ec2::254", "2001:db8::7");
  shell(`nft -f - <<'END'\n${script}END`);
  assert(!reaches(victim, "2001:db8::7"));
  assert(reaches(victim, "2001:db8::1") && reaches(forger, "2001:db8::7"), "all other IPv6 is unchanged");
}

try {
  shell("ip link set lo up");
  for (const { pid } of children)
    shell(`while [ "$(readlink /proc/${pid}/ns/net)" = "$(readlink /proc/self/ns/net)" ]; do :; done`);
  await checkSources();
  await checkLinkLocal();
  if (existsSync("/proc/net/if_inet6")) await checkIpv6();
  console.log("done");
} finally {
  for (const child of children) child.kill("SIGKILL");
}
