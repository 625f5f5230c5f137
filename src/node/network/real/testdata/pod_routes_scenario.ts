/**
 * Run by pod_routes.test.ts inside a network namespace: `unshare -n -m bun pod_routes_scenario.ts`. It sets up two
 * nodes on different networks with a router between them. Prints "done" or throws.
 */
import { strict as assert } from "node:assert";
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import type { Log } from "../../../../env/log.ts";
import type { PodNetworkMode } from "../../pod_network_mode.ts";
import { createPodNetwork } from "../pod_network.ts";

const logLines: string[] = [];
const log: Log = {
  debug() {},
  info: (text, fields) => void logLines.push(`${text} ${JSON.stringify(fields)}`),
  warn() {},
  error() {},
  with: () => log,
};
const run = (command: string, ...args: string[]) => execFileSync(command, args, { encoding: "utf8", stdio: "pipe" });
const children: ChildProcess[] = [];
/** Creates a network namespace, and returns a function that runs a command in it. */
function createNamespace(): (
  ...command: string[]
) => ReturnType<typeof spawnSync> & { stdout: string; stderr: string; pid: number } {
  const child = spawn("unshare", ["-n", "sleep", "600"]);
  children.push(child);
  const pid = child.pid ?? assert.fail("no process");
  while (run("readlink", `/proc/${pid}/ns/net`) === run("readlink", "/proc/self/ns/net")) run("true");
  return (...command) => ({
    ...spawnSync("nsenter", ["-t", String(pid), "-n", ...command], { encoding: "utf8" }),
    pid,
  });
}

try {
  const runOnRouter = createNamespace();
  const runOnOtherNode = createNamespace();
  const runInPod = createNamespace();
  const runChecked = (runInNamespace: typeof runOnRouter, line: string) => {
    const result = runInNamespace(...line.split(" "));
    assert.equal(result.status, 0, `${line}: ${result.stderr}`);
    return result.stdout;
  };
  const pidOf = (runInNamespace: typeof runOnRouter) => runInNamespace("true").pid;

  // This node is 192.0.2.2, and the other node is 198.51.100.2.
  run("ip", "link", "set", "lo", "up");
  run("ip", "link", "add", "up0", "type", "veth", "peer", "name", "near", "netns", String(pidOf(runOnRouter)));
  runChecked(runOnRouter, `ip link add far type veth peer name up0 netns ${pidOf(runOnOtherNode)}`);
  run("ip", "address", "add", "192.0.2.2/24", "dev", "up0");
  run("ip", "link", "set", "up0", "up");
  run("ip", "route", "add", "default", "via", "192.0.2.1");
  for (const line of [
    "address add 192.0.2.1/24 dev near",
    "address add 198.51.100.1/24 dev far",
    "link set near up",
    "link set far up",
  ])
    runChecked(runOnRouter, `ip ${line}`);
  runChecked(runOnRouter, "sysctl -q -w net.ipv4.ip_forward=1");
  // The router has no routes to pods, and forwards only traffic between the two node IPs.
  runChecked(runOnRouter, "iptables -P FORWARD DROP");
  runChecked(runOnRouter, "iptables -A FORWARD -s 192.0.2.2 -d 198.51.100.2 -j ACCEPT");
  runChecked(runOnRouter, "iptables -A FORWARD -d 192.0.2.2 -s 198.51.100.2 -j ACCEPT");
  for (const line of [
    "link set lo up",
    "address add 198.51.100.2/24 dev up0",
    "link set up0 up",
    "route add default via 198.51.100.1",
  ])
    runChecked(runOnOtherNode, `ip ${line}`);

  const podNetwork = createPodNetwork(log, "169.254.43.1", "/dev/shm/wherry-test.key");
  const clusterCidrs = { clusterCidr: "10.42.0.0/16", serviceCidr: "10.43.0.0/16" };
  await podNetwork.prepareNode({ podCidr: "10.42.0.0/24", ...clusterCidrs });
  await podNetwork.attach("uid-1", pidOf(runInPod), "10.42.0.2/24");
  const thisNode = { nodeIp: "192.0.2.2", podCidr: "10.42.0.0/24" };
  const routesFor = (mode: PodNetworkMode, via = "198.51.100.2") => [
    { nodeName: "far", podCidr: "10.42.1.0/24", via, mode },
  ];

  // The other node sets up its pod network in a separate process, which keeps running.
  const peer = spawn(
    "nsenter",
    ["-t", String(pidOf(runOnOtherNode)), "-n", process.execPath, `${import.meta.dirname}/pod_routes_peer.ts`],
    {
      stdio: ["ignore", "pipe", "inherit"],
    },
  );
  children.push(peer);
  await new Promise((resolve) => peer.stdout.once("data", resolve));

  /** A command that connects to a closed port. "Connection refused" proves that packets pass in both directions. */
  const connectCommand = (address: string) => ["timeout", "3", "bash", "--norc", "-c", `echo > /dev/tcp/${address}/9`];
  const assertReaches = (runInNamespace: typeof runOnRouter, address: string) => {
    const { stderr } = runInNamespace(...connectCommand(address));
    assert.match(stderr, /Connection refused/, `${address}: ${stderr}`);
  };
  await assert.rejects(
    podNetwork.setRoutes(routesFor("routes"), thisNode),
    /node far \(198.51.100.2\) is on another network: start all servers with --pod-network auto/,
  );
  await podNetwork.setRoutes(routesFor("auto"), thisNode);
  await podNetwork.setRoutes(routesFor("auto"), thisNode);
  const runOnThisNode = (...command: string[]) =>
    spawnSync(command[0] ?? "", command.slice(1), { encoding: "utf8" }) as ReturnType<typeof runOnRouter>;
  assertReaches(runInPod, "10.42.1.2");
  assertReaches(runOnThisNode, "10.42.1.2");
  assert.match(run("ip", "link", "show", "wherry-vxlan"), /mtu 1450/);

  // The check of a path ignores the other host's firewall, and tells a lost path from one that loses large packets.
  const checkPath = async () => {
    // Setting the routes discards the result of the last check.
    await podNetwork.setRoutes(routesFor("auto"), thisNode);
    return (await podNetwork.checkPaths()).map(({ result }) => result).join();
  };
  runChecked(runOnOtherNode, "iptables -I INPUT -p icmp -j DROP");
  assert.equal(await checkPath(), "open");
  runChecked(runOnOtherNode, "iptables -D INPUT -p icmp -j DROP");
  for (const [match, expected] of [
    ["-p udp --dport 4789 -s 198.51.100.2", "lost"],
    ["-p udp -m length --length 1500", "tooLarge"],
  ]) {
    runChecked(runOnRouter, `iptables -I FORWARD ${match} -j DROP`);
    assert.equal(await checkPath(), expected);
    runChecked(runOnRouter, "iptables -D FORWARD 1");
  }

  // Lower the path MTU. The node must measure and log the new MTU, and set it on the route, so that pods discover it.
  const until = async (description: string, condition: () => boolean | Promise<boolean>) => {
    const endMs = performance.now() + 20_000;
    while (!(await condition())) {
      assert.ok(performance.now() < endMs, `timed out waiting for ${description}`);
      // Yield, so that the measurement can proceed.
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  };
  const ping = (bytes: number) => runInPod("ping", "-c1", "-W1", "-M", "do", "-s", String(bytes - 28), "10.42.1.2");
  runChecked(runOnRouter, "ip link set far mtu 1300");
  // Use a new instance, because the first instance has cached the old path MTU.
  const restartedPodNetwork = createPodNetwork(log, "169.254.43.1", "/dev/shm/wherry-test.key");
  await restartedPodNetwork.prepareNode({ podCidr: "10.42.0.0/24", ...clusterCidrs });
  await restartedPodNetwork.setRoutes(routesFor("auto"), thisNode);
  await until("the path MTU measurement", () => logLines.some((text) => text.includes('"bytes":1300')));
  await until("the route's new MTU", () => /mtu 1250/.test(run("ip", "route", "show", "10.42.1.0/24")));
  assert.equal(ping(1250).status, 0);
  assert.match(ping(1251).stdout, /mtu ?= ?1250/);
  runChecked(runOnRouter, "ip link set far mtu 1500");

  // If another process removes part of the pod network, `restore` must re-create it.
  const waitForRestore = async () => {
    const endMs = performance.now() + 20_000;
    for (let found = ""; performance.now() < endMs;) {
      found = (await restartedPodNetwork.restore()).restored.join(", ");
      if (found !== "") return found;
    }
    return "nothing";
  };
  run("ip", "link", "del", "wherry-vxlan");
  assert.match(await waitForRestore(), /route 10.42.1.0\/24 via 10.42.1.0/);
  assertReaches(runInPod, "10.42.1.2");

  // Add a default-deny firewall. The node must open the tunnel port for the other node, but not for any other host.
  run("nft", "add table inet site");
  run("nft", "add chain inet site inputs { type filter hook input priority filter; policy drop; }");
  assert.match(await waitForRestore(), /accept rules for tunnels in inet site inputs/);
  assert.match(run("nft", "list", "chain", "inet", "site", "inputs"), /ip saddr 198.51.100.2 udp dport 4789 accept/);
  assert.match(run("nft", "list", "table", "ip", "wherry_tunnel"), /ip saddr != (\{ )?198.51.100.2( \})? drop/);
  run("nft", "delete", "table", "inet", "site");
  run("nft", "delete", "table", "ip", "wherry_tunnel");
  assert.match(await waitForRestore(), /nft table wherry_tunnel/);
  run("iptables", "-P", "INPUT", "DROP");
  assert.match(await waitForRestore(), /accept rules for tunnels in the iptables INPUT chain/);
  run("iptables", "-P", "INPUT", "ACCEPT");

  // The other node moves to this node's network, so no tunnel is needed.
  runChecked(runOnRouter, "ip address del 198.51.100.1/24 dev far");
  // With br_netfilter, bridged packets also traverse the FORWARD chain.
  runChecked(runOnRouter, "iptables -P FORWARD ACCEPT");
  runChecked(runOnRouter, "ip link add sw0 type bridge");
  for (const line of [
    "address flush dev near",
    "link set near master sw0",
    "link set far master sw0",
    "link set sw0 up",
  ])
    runChecked(runOnRouter, `ip ${line}`);
  for (const line of ["address add 192.0.2.3/24 dev up0", "route add 10.42.0.0/24 via 192.0.2.2"])
    runChecked(runOnOtherNode, `ip ${line.replace("route add", "route replace")}`);
  await restartedPodNetwork.setRoutes(routesFor("auto", "192.0.2.3"), thisNode);
  assertReaches(runInPod, "10.42.1.2");
  assert.partialDeepStrictEqual(await restartedPodNetwork.checkPaths(), [{ kind: "direct", result: "open" }]);
  assert.doesNotMatch(run("ip", "link"), /vxlan/);
  assert.doesNotMatch(run("nft", "list", "ruleset"), /tunnel/);

  // WireGuard never falls back to an unencrypted path.
  const key = await restartedPodNetwork.publicKey();
  assert.match(key, /^[A-Za-z0-9+/]{43}=$/);
  assert.equal(await podNetwork.publicKey(), key);
  const wireguardRoutes = routesFor("wireguard", "192.0.2.3");
  await assert.rejects(
    restartedPodNetwork.setRoutes(wireguardRoutes, thisNode),
    /node far has not published a WireGuard key/,
  );
  if (spawnSync("ip", ["link", "add", "try0", "type", "wireguard"]).status !== 0)
    await assert.rejects(
      restartedPodNetwork.setRoutes(
        wireguardRoutes.map((route) => ({ ...route, publicKey: key })),
        thisNode,
      ),
      /this kernel does not support WireGuard/,
    );
  assert.equal(run("ip", "route", "show", "10.42.1.0/24"), "");
  assert.equal((await restartedPodNetwork.checkPaths())[0]?.result, "noRoute");

  await restartedPodNetwork.tearDownNode();
  assert.doesNotMatch(run("ip", "link"), /wherry|whr/);
  assert.doesNotMatch(run("nft", "list", "ruleset"), /wherry/);
  assert.doesNotMatch(run("iptables", "-S"), /wherry/);
  console.log("done");
} finally {
  for (const child of children) child.kill("SIGKILL");
  spawnSync("rm", ["-f", "/dev/shm/wherry-test.key"]);
}
