/** kernel_forks.test.ts runs this script in a network namespace, which acts as a node. It prints "done" or throws. */
import { strict as assert } from "node:assert";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readlinkSync } from "node:fs";
import { egressDestinations } from "../../../wherry_api/storage/fork_egress.ts";
import type { ForkView } from "../../forks/fork_view.ts";
import { KernelForks } from "../kernel_forks.ts";

const sh = (script: string) => execFileSync("sh", ["-ec", script], { encoding: "utf8", stdio: "pipe" });

const web = "10.42.0.2";
const db = "10.42.0.3";
const original = "10.42.0.4";
const outside = "192.0.2.7";
const node = "192.0.2.1";
const ownService = "10.43.0.3";
const originalService = "10.43.0.4";
const dns = "10.43.0.10";
const hosts = new Map(
  [web, db, original, outside].map((address) => [address, spawn("unshare", ["-n", "sleep", "600"])]),
);
const enter = (address: string) => (address === node ? "" : `nsenter -t ${hosts.get(address)?.pid} -n`);
const linkOf = (address: string) => ({
  name: `whr${address.at(-1)}`,
  source: { address, mac: `0a:58:00:00:00:0${address.at(-1)}` },
});

/** A source, a destination, a port, and whether it connects. */
type Attempt = readonly [from: string, to: string, port: number, isOpen: boolean];

/** Only an attempt that must fail gets a short time limit, so a slow machine cannot fail the test. */
async function check(attempts: readonly Attempt[]): Promise<void> {
  const attempt = async ([from, to, port, isOpen]: Attempt) => {
    const command = `${enter(from)} timeout ${isOpen ? 30 : 0.5} bash -c 'echo > /dev/tcp/${to}/${port}'`;
    const [code] = await once(spawn("sh", ["-c", command], { stdio: "ignore" }), "exit");
    return [from, to, port, code === 0];
  };
  assert.deepEqual(await Promise.all(attempts.map(attempt)), attempts);
}

const viewWith = (allowEgress: string[]): ForkView => ({
  node: { podCidr: "10.42.0.0/24", clusterCidr: "10.42.0.0/16", bridge: "wherry0" },
  clusterDns: dns,
  nodeAddresses: [node],
  forks: [
    {
      name: "copy",
      links: [web, db].map(linkOf),
      pods: [web, db],
      clusterIps: [ownService],
      egress: egressDestinations(allowEgress).map((each) => ({ ...each, addresses: [each.host] })),
    },
  ],
});

const listen = `const net = require("node:net"); let left = 3;
  for (const port of [25, 53, 80]) net.createServer((c) => c.on("error", () => {}).resume()).listen(port, "0.0.0.0", () => --left || console.log())`;
const servers: ReturnType<typeof spawn>[] = [];

try {
  sh(`ip link set lo up; echo 1 > /proc/sys/net/ipv4/ip_forward
    ip link add wherry0 address 0a:58:00:00:00:01 type bridge; ip link set wherry0 up; ip addr add 10.42.0.1/24 dev wherry0`);
  for (const [address, { pid }] of hosts) {
    while (readlinkSync(`/proc/${pid}/ns/net`) === readlinkSync("/proc/self/ns/net")) sh("true");
    const { name, source } = linkOf(address);
    const isPod = address !== outside;
    sh(`ip link add ${name} type veth peer name eth0 address ${source.mac} netns ${pid}; ip link set ${name} up
      ${isPod ? `ip link set ${name} master wherry0` : `ip addr add ${node}/24 dev ${name}`}
      ${enter(address)} sh -ec 'ip link set eth0 up; ip addr add ${address}/24 dev eth0
        ip route add default via ${isPod ? "10.42.0.1" : node}'`);
  }
  // The pod network routes all traffic between pods, and the proxy translates Services.
  sh(`nft -f - <<END
table bridge node {
  chain prerouting {
    type filter hook prerouting priority dstnat;
    ether type ip meta pkttype other ether daddr set 0a:58:00:00:00:01 meta pkttype set host
  }
}
table ip node {
  chain prerouting {
    type nat hook prerouting priority dstnat;
    ip daddr ${ownService} dnat to ${db}
    ip daddr ${originalService} dnat to ${original}
    ip daddr ${dns} dnat to ${node}
  }
  chain output {
    type filter hook output priority filter;
    icmp type redirect drop
  }
}
END`);
  for (const address of [db, original, outside, node])
    servers.push(spawn("sh", ["-c", `exec ${enter(address)} "$0" -e "$1"`, process.execPath, listen]));
  await Promise.all(servers.map(({ stdout }) => stdout && once(stdout, "data")));

  const forbidden = (isOpen: boolean): Attempt[] => [
    ...[original, originalService, node, "10.42.0.1", dns].map((to): Attempt => [web, to, 80, isOpen]),
    ...[db, ownService].map((to): Attempt => [original, to, 80, isOpen]),
    [outside, ownService, 80, isOpen],
  ];
  const allowed: Attempt[] = [
    [web, db, 80, true],
    [web, ownService, 80, true],
    [web, dns, 53, true],
    [node, db, 80, true],
    [original, outside, 25, true],
  ];
  await check([...forbidden(true), ...allowed]);

  const kernel = new KernelForks();
  await kernel.apply(viewWith([]));
  await check([...forbidden(false), ...allowed, [web, outside, 25, false], [web, outside, 53, false]]);
  await kernel.apply(viewWith(["0.0.0.0/0"]));
  await check([...forbidden(false), [web, outside, 25, true]]);
  await kernel.apply(viewWith([`${outside}:25`, `${originalService}:25`]));
  await check([
    ...forbidden(false),
    [web, outside, 25, true],
    [web, originalService, 25, true],
    [web, outside, 80, false],
  ]);

  // A pod with NET_ADMIN may change its address, as a VPN client does.
  sh(`${enter(web)} sh -ec 'ip addr flush dev eth0; ip addr add 10.42.0.9/24 dev eth0'`);
  await check([[web, original, 80, false]]);

  assert.deepEqual(await kernel.restore(), []);
  for (const family of ["ip", "bridge"]) {
    sh(`nft delete table ${family} wherry-forks`);
    assert.deepEqual(await kernel.restore(), ["nft table wherry-forks"]);
  }
  await new KernelForks().apply(undefined);
  assert.doesNotMatch(sh("nft list tables"), /wherry/);
  await check([[web, original, 80, true]]);
  console.log("done");
} finally {
  for (const child of [...hosts.values(), ...servers]) child.kill("SIGKILL");
}
