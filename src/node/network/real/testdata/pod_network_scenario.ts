/**
 * Run by pod_network.test.ts inside a network namespace: `unshare -n -m bun pod_network_scenario.ts`. Prints "done" or
 * throws.
 */
import { strict as assert } from "node:assert";
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import { realpathSync } from "node:fs";
import type { Log } from "../../../../env/log.ts";
import { bridgeName } from "../../pod_rules.ts";
import { hostVethNameOf } from "../../veth_name.ts";
import { createPodNetwork } from "../pod_network.ts";

const log: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => log };
const run = (command: string, ...args: string[]) => execFileSync(command, args, { encoding: "utf8", stdio: "pipe" });
const runInNetns = (pid: number, ...command: string[]) =>
  spawnSync("nsenter", ["-t", String(pid), "-n", ...command], { encoding: "utf8" });

run("ip", "link", "set", "lo", "up");
// The uplink is a veth pair whose other end is the router 192.0.2.1.
const router = spawn("unshare", ["-n", "sleep", "600"]);
const pods: ChildProcess[] = [spawn("unshare", ["-n", "sleep", "600"]), spawn("unshare", ["-n", "sleep", "600"])];
const pidOf = (child: ChildProcess) => child.pid ?? assert.fail("no process");
try {
  // Wait until each child process has entered its own network namespace.
  for (const child of [router, ...pods])
    while (run("readlink", `/proc/${pidOf(child)}/ns/net`) === run("readlink", "/proc/self/ns/net")) run("true");
  const routerPid = pidOf(router);
  run("ip", "link", "add", "up0", "mtu", "1400", "type", "veth", "peer", "name", "up1", "netns", String(routerPid));
  run("ip", "addr", "add", "192.0.2.2/24", "dev", "up0");
  run("ip", "link", "set", "up0", "up");
  run("ip", "route", "add", "default", "via", "192.0.2.1");
  runInNetns(routerPid, "ip", "addr", "add", "192.0.2.1/24", "dev", "up1");
  runInNetns(routerPid, "ip", "link", "set", "up1", "up");
  // Simulate Docker's FORWARD policy and chain.
  run("iptables", "-P", "FORWARD", "DROP");
  run("iptables", "-N", "DOCKER-USER");
  run("iptables", "-A", "DOCKER-USER", "-j", "RETURN");
  run("iptables", "-I", "FORWARD", "-j", "DOCKER-USER");

  const network = createPodNetwork(log, "169.254.43.1", "/nowhere/wireguard.key");
  const config = { podCidr: "10.42.0.0/24", clusterCidr: "10.42.0.0/16", serviceCidr: "10.43.0.0/16" };
  await network.prepareNode(config);
  await network.prepareNode(config);
  assert.equal(
    run("iptables", "-S", "FORWARD").match(/wherry pods/g)?.length,
    2,
    "the accept rules are not duplicated",
  );
  assert.match(run("ip", "link", "show", bridgeName), /mtu 1400/);

  const [firstPodPid = 0, secondPodPid = 0] = pods.map(pidOf);
  await network.attach("uid-1", firstPodPid, "10.42.0.2/24");
  await network.attach("uid-2", secondPodPid, "10.42.0.3/24");
  await network.attach("uid-1", firstPodPid, "10.42.0.2/24");
  // Connects to a closed port. "Connection refused" proves that packets pass in both directions. Exit code 124 is a
  // timeout, which means that the packets were dropped.
  const connectCommand = (address: string) => ["timeout", "3", "bash", "--norc", "-c", `echo > /dev/tcp/${address}/9`];
  const assertReaches = (pid: number, address: string) => {
    const result = runInNetns(pid, ...connectCommand(address));
    assert.match(result.stderr, /Connection refused/, `${pid} reaches ${address}: ${result.stderr}`);
  };
  assertReaches(firstPodPid, "10.42.0.3");
  assertReaches(secondPodPid, "10.42.0.1");
  assertReaches(firstPodPid, "192.0.2.2");
  // This works only with masquerading, because the router has no route to 10.42.0.0/24.
  assertReaches(firstPodPid, "192.0.2.1");
  const fromNode = spawnSync("bash", ["--norc", "-c", "echo > /dev/tcp/10.42.0.2/9"], {
    encoding: "utf8",
    timeout: 3000,
  });
  assert.match(fromNode.stderr, /Connection refused/, "the node reaches a pod");

  // A pod can reach a Service whose endpoint is on the same bridge, even if the endpoint is the pod itself.
  run("nft", "add", "table", "ip", "test_nat");
  run("nft", "add chain ip test_nat prerouting { type nat hook prerouting priority dstnat; }");
  run("nft", "add rule ip test_nat prerouting ip daddr 10.43.0.9 dnat to 10.42.0.2");
  run("nft", "add chain ip test_nat postrouting { type nat hook postrouting priority srcnat; }");
  run("nft", "add rule ip test_nat postrouting ip saddr 10.42.0.2 ip daddr 10.42.0.2 masquerade");
  assertReaches(secondPodPid, "10.43.0.9");
  assertReaches(firstPodPid, "10.43.0.9");

  // Traffic between pods on one node traverses the forward hook, with or without bridge-nf-call-iptables.
  run("nft", "add chain ip test_nat forward { type filter hook forward priority filter; }");
  run("nft", "add rule ip test_nat forward ip saddr 10.42.0.3 ip daddr 10.42.0.2 tcp flags & (syn | ack) == syn drop");
  for (const bridgeNetfilter of ["1", "0"]) {
    spawnSync("sysctl", ["-q", "-w", `net.bridge.bridge-nf-call-iptables=${bridgeNetfilter}`]);
    assert.equal(
      runInNetns(secondPodPid, ...connectCommand("10.42.0.2")).status,
      124,
      `${bridgeNetfilter}: the drop rule applies between pods on one node`,
    );
    assert.equal(
      runInNetns(secondPodPid, ...connectCommand("10.43.0.9")).status,
      124,
      `${bridgeNetfilter}: the drop rule also applies through a Service IP`,
    );
    assertReaches(firstPodPid, "10.42.0.3");
    assertReaches(firstPodPid, "10.43.0.9");
  }
  run("nft", "delete chain ip test_nat forward");
  assertReaches(secondPodPid, "10.43.0.9");

  // Packets for unassigned cluster addresses do not leave the host.
  assert.match(run("ip", "route", "show", "type", "unreachable"), /10\.42\.0\.0\/16.*\n?.*10\.43\.0\.0\/16/);
  const unassignedRoute = spawnSync("ip", ["route", "get", "10.42.9.9"], { encoding: "utf8" });
  assert.match(unassignedRoute.stderr, /No route to host|unreachable/i);

  // `restore` re-creates any route, link, rule or sysctl setting that another process has removed.
  const localNode = { nodeIp: "192.0.2.2", podCidr: config.podCidr };
  await network.setRoutes([{ nodeName: "other", podCidr: "10.42.1.0/24", via: "192.0.2.1", mode: "auto" }], localNode);
  const restoreOnce = async () => (await network.restore()).restored.join(", ");
  for (let round = 0; round < 13; round++) assert.equal(await restoreOnce(), "", "nothing is missing");
  /** Polls until something is restored, because the kernel reports rule changes asynchronously. */
  const waitForRestore = async () => {
    const endMs = performance.now() + 20_000;
    while (performance.now() < endMs) {
      const found = await restoreOnce();
      if (found !== "") return found;
    }
    return "nothing";
  };
  /** Calls `restore` often enough that every rule is checked, then returns the reported problems. */
  const problemsAfterFullCheck = async () => {
    for (let round = 0; round < 12; round++) await network.restore();
    return (await network.restore()).problems.join();
  };
  run("ip", "link", "set", "up0", "down");
  run("ip", "link", "set", "up0", "up");
  assert.equal(await waitForRestore(), "route 10.42.1.0/24 via 192.0.2.1");
  assert.match(run("ip", "route", "get", "10.42.1.5"), /via 192.0.2.1/);
  run("ip", "route", "add", "default", "via", "192.0.2.1");
  run("nft", "flush", "ruleset");
  assert.match(await waitForRestore(), /nft table wherry_pods/);
  assertReaches(firstPodPid, "192.0.2.1");
  run("ip", "link", "del", hostVethNameOf("uid-2"));
  assert.equal(await waitForRestore(), `link ${hostVethNameOf("uid-2")}`);
  assertReaches(firstPodPid, "10.42.0.3");
  run("ip", "link", "del", bridgeName);
  assert.match(await waitForRestore(), /bridge wherry0, .*route 10.42.0.0\/24 dev wherry0/);
  assertReaches(firstPodPid, "10.42.0.3");
  assert.equal(await Bun.file("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close_wait").text(), "3600\n");
  run("sysctl", "-q", "-w", "net.ipv4.ip_forward=0");
  assert.equal(await waitForRestore(), "sysctl net/ipv4/ip_forward");
  assertReaches(firstPodPid, "192.0.2.1");
  run("iptables", "-P", "FORWARD", "DROP");
  run("iptables", "-N", "DOCKER-USER");
  run("iptables", "-I", "FORWARD", "-j", "DOCKER-USER");
  assert.equal(await waitForRestore(), "rules in the iptables FORWARD chain");
  // Simulate firewalld's iptables back end: nothing jumps to DOCKER-USER, and the last rule rejects.
  run("iptables", "-P", "FORWARD", "ACCEPT");
  run("iptables", "-F", "FORWARD");
  run("iptables", "-A", "FORWARD", "-m", "conntrack", "--ctstate", "RELATED,ESTABLISHED,DNAT", "-j", "ACCEPT");
  run("iptables", "-A", "FORWARD", "-j", "REJECT", "--reject-with", "icmp-host-prohibited");
  assert.match(runInNetns(firstPodPid, ...connectCommand("192.0.2.1")).stderr, /No route to host/);
  assert.equal(await waitForRestore(), "rules in the iptables FORWARD chain");
  assertReaches(firstPodPid, "192.0.2.1");
  await network.setRoutes([], localNode);
  run("nft", "add", "table", "ip", "test_nat");
  run("nft", "add chain ip test_nat prerouting { type nat hook prerouting priority dstnat; }");

  // Wherry adds accept rules to other firewalls, so that pods can reach Services and outside addresses.
  run("ip", "address", "add", "169.254.43.1/32", "dev", "lo", "scope", "host");
  run("nft", "add rule ip test_nat prerouting ip daddr 10.43.0.7 dnat to 169.254.43.1");
  const assertBlocked = (pid: number, address: string) =>
    assert.equal(runInNetns(pid, ...connectCommand(address)).status, 124);
  const chains = ["input", "forward"].map(
    (hook) => `add chain inet site ${hook}s { type filter hook ${hook} priority filter; policy drop; }`,
  );
  for (const line of ["add table inet site", ...chains]) run("nft", line);
  for (const hook of ["input", "forward"])
    run("nft", `add rule inet site ${hook}s ct state established,related accept`);
  assertBlocked(firstPodPid, "10.43.0.7");
  assertBlocked(firstPodPid, "192.0.2.1");
  assert.equal(
    await waitForRestore(),
    "accept rules in the firewall chain inet site inputs, accept rules in the firewall chain inet site forwards",
  );
  assertReaches(firstPodPid, "10.43.0.7");
  assertReaches(firstPodPid, "192.0.2.1");
  assertBlocked(firstPodPid, "192.0.2.2");
  run("nft", "delete", "table", "inet", "site");
  if (spawnSync("iptables-legacy", ["--version"]).status === 0) {
    run("iptables-legacy", "-P", "FORWARD", "DROP");
    assertBlocked(firstPodPid, "192.0.2.1");
    assert.equal(await waitForRestore(), "rules in the iptables FORWARD chain");
    assertReaches(firstPodPid, "192.0.2.1");
    // If the iptables-legacy tools are missing, legacy rules cannot be changed, so they are reported as a problem.
    const tool = realpathSync(run("which", "iptables-legacy-save").trim());
    run("mount", "--bind", "/dev/null", tool);
    const problemsWithoutTool = await problemsAfterFullCheck();
    run("umount", tool);
    assert.match(problemsWithoutTool, /legacy iptables rules.*iptables-legacy is missing.*Install it/);
    assert.equal(await problemsAfterFullCheck(), "");
  }
  // If another process owns a table, Wherry cannot change it and reports a problem instead. This part is skipped if nft
  // does not support the `owner` flag, as in version 0.9.8.
  if (spawnSync("nft", ["-c", "add table inet firewalld { flags owner; }"]).status === 0) {
    const owner = spawn("nft", ["-i"], { stdio: ["pipe", "ignore", "ignore"] });
    owner.stdin.write("add table inet firewalld { flags owner; }\n");
    owner.stdin.write(
      "add chain inet firewalld filter_INPUT { type filter hook input priority filter; policy drop; }\n",
    );
    while (owner.exitCode === null && !run("nft", "list", "chains").includes("filter_INPUT")) await restoreOnce();
    assert.match(
      await problemsAfterFullCheck(),
      /firewalld filter_INPUT.*cut pods off.*firewall-cmd .*--add-source=10.42.0.0\/16/,
    );
    owner.stdin.end();
    while (run("nft", "list", "chains").includes("filter_INPUT")) await restoreOnce();
    assert.equal(await problemsAfterFullCheck(), "");
  }

  // A partial attach is repaired: the veth pair exists, but the pod's end has no address.
  runInNetns(secondPodPid, "ip", "addr", "flush", "dev", "eth0");
  await network.attach("uid-2", secondPodPid, "10.42.0.3/24");
  assertReaches(secondPodPid, "10.42.0.2");

  // The veths are reattached after the bridge was deleted and re-created.
  run("ip", "link", "del", bridgeName);
  await network.prepareNode(config);
  await network.attach("uid-1", firstPodPid, "10.42.0.2/24");
  await network.attach("uid-2", secondPodPid, "10.42.0.3/24");
  assertReaches(secondPodPid, "10.42.0.2");

  // A pod keeps its custom default route when a restarted kubelet attaches it again.
  runInNetns(secondPodPid, "ip", "route", "replace", "default", "dev", "lo");
  await network.attach("uid-2", secondPodPid, "10.42.0.3/24");
  assert.match(runInNetns(secondPodPid, "ip", "route", "show", "default").stdout, /dev lo/);

  // A restart with another pod CIDR replaces the bridge's address.
  await createPodNetwork(log, "169.254.43.1", "/nowhere/wireguard.key").prepareNode({
    ...config,
    podCidr: "10.42.1.0/24",
  });
  assert.doesNotMatch(run("ip", "addr", "show", "dev", bridgeName), /10\.42\.0\.1\//);

  await network.detach("uid-1");
  await network.detach("uid-1");
  assert.notEqual(spawnSync("ip", ["link", "show", hostVethNameOf("uid-1")]).status, 0, "the veth pair is deleted");
  await network.tearDownNode();
  await network.tearDownNode();
  assert.doesNotMatch(run("ip", "link"), /wherry|whr/);
  assert.doesNotMatch(run("nft", "list", "ruleset"), /wherry/);
  assert.doesNotMatch(run("iptables", "-S"), /wherry/);
  assert.equal(run("ip", "route", "show", "type", "unreachable"), "");
  console.log("done");
} finally {
  for (const child of [router, ...pods]) child.kill("SIGKILL");
}
