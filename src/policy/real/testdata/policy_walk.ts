/**
 * kernel_policies.test.ts runs this script in a network namespace, with `unshare -n -m`. It prints "done" or throws.
 */
import { strict as assert } from "node:assert";
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import type { NetworkPolicyEgressRule, NetworkPolicySpec } from "../../../kinds/networking/network_policy.ts";
import { limitsPolicy, publishedPortAccess } from "../../../wherry_api/access/limits.ts";
import { proxyAddress } from "../../ingress_proxy.ts";
import { buildPolicyView, type PolicyPod } from "../../policy_plan.ts";
import { KernelPolicies, removePolicies } from "../kernel_policies.ts";

const run = (command: string, ...args: string[]) => execFileSync(command, args, { encoding: "utf8", stdio: "pipe" });
const runInNamespace = (child: ChildProcess, ...command: string[]) =>
  spawnSync("nsenter", ["-t", String(child.pid), "-n", ...command], { encoding: "utf8" });

/** Three pods and an external host, each behind a separate veth pair. This network namespace acts as their node. */
const hostAddresses = ["10.42.0.2", "10.42.0.3", "10.42.0.4", "192.0.2.7"];
const namespaceProcesses = hostAddresses.map(() => spawn("unshare", ["-n", "sleep", "600"]));
const [web, checkout, guest, outside] = namespaceProcesses;
if (!web || !checkout || !guest || !outside) throw new Error("cannot create the network namespaces");

const echoServerScript = `require("node:net").createServer((socket) => socket.on("error", () => {}).pipe(socket)).listen(81, "0.0.0.0")`;

/**
 * Returns true if `from` can reach the port. "Connection refused" counts as reachable, because packets passed both
 * ways.
 */
function reaches(from: ChildProcess, address: string, port = 80): boolean {
  const result = runInNamespace(from, "timeout", "1", "bash", "--norc", "-c", `echo > /dev/tcp/${address}/${port}`);
  return result.status === 0 || /refused/.test(result.stderr);
}

try {
  run("ip", "link", "set", "lo", "up");
  run("sysctl", "-q", "-w", "net.ipv4.ip_forward=1");
  for (const [at, child] of namespaceProcesses.entries()) {
    const address = hostAddresses[at] ?? "";
    const link = `link${at}`;
    while (run("readlink", `/proc/${child.pid}/ns/net`) === run("readlink", "/proc/self/ns/net")) run("true");
    run("ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", String(child.pid));
    run("ip", "link", "set", link, "up");
    run("ip", "address", "add", "10.42.0.1/32", "dev", link);
    run("ip", "route", "add", address, "dev", link);
    for (const command of ["link set lo up", "link set eth0 up", `address add ${address}/32 dev eth0`])
      runInNamespace(child, "ip", ...command.split(" "));
    runInNamespace(child, "ip", "route", "add", "10.42.0.1", "dev", "eth0");
    runInNamespace(child, "ip", "route", "add", "default", "via", "10.42.0.1");
  }

  const pods: PolicyPod[] = ["web", "checkout", "guest"].map((app, at) => ({
    namespace: "shop",
    labels: { app },
    address: hostAddresses[at] ?? "",
    ports: [{ name: "http", protocol: "tcp", port: 80 + at }],
    isLocal: true,
  }));
  const node = { podCidr: "10.42.0.0/24", clusterCidr: "10.42.0.0/16", bridge: "link*" };
  const buildView = (currentPods: readonly PolicyPod[], ...specs: NetworkPolicySpec[]) =>
    buildPolicyView({
      node,
      frontends: ["192.0.2.1", "192.0.2.7", "192.0.2.80", "192.0.2.81"].map((address) => ({ address, port: 80 })),
      policies: specs.map((spec, at) => ({ metadata: { name: `p${at}`, namespace: "shop" }, spec })),
      pods: currentPods,
      namespaces: new Map([["shop", {}]]),
    });
  const podSelector = { matchLabels: { app: "web" } };
  const fromCheckout = { podSelector, ingress: [{ from: [{ podSelector: { matchLabels: { app: "checkout" } } }] }] };

  const kernel = new KernelPolicies();
  assert.ok(reaches(checkout, "10.42.0.2"));
  await kernel.apply(buildView(pods, { podSelector }));
  for (const client of [checkout, guest, outside])
    assert.ok(!reaches(client, "10.42.0.2"), "no client can reach the web pod");
  assert.ok(reaches(web, "10.42.0.3"), "the web pod can still connect to other pods and receive replies");
  assert.match(
    spawnSync("bash", ["--norc", "-c", "echo > /dev/tcp/10.42.0.2/80"], { encoding: "utf8" }).stderr,
    /refused/,
  );

  // A policy change must update the nft table in place, so the forward chain must keep its handle.
  const forwardChainHandle = () =>
    /chain forward \{ # handle (\d+)/.exec(run("nft", "-a", "list", "table", "ip", "wherry-policy"))?.[1];
  const originalHandle = forwardChainHandle();
  await kernel.apply(buildView(pods, fromCheckout));
  assert.ok(reaches(checkout, "10.42.0.2") && !reaches(guest, "10.42.0.2") && !reaches(outside, "10.42.0.2"));
  await kernel.apply(buildView(pods.slice(0, 1), fromCheckout));
  assert.ok(!reaches(checkout, "10.42.0.2"), "the IP of a deleted pod is no longer allowed");
  await kernel.apply(
    buildView(pods, fromCheckout, { podSelector, ingress: [{ ports: [{ port: "http" }, { port: 90, endPort: 92 }] }] }),
  );
  assert.ok(reaches(guest, "10.42.0.2") && reaches(outside, "10.42.0.2", 91) && !reaches(guest, "10.42.0.2", 93));
  const ipBlockPolicy = {
    podSelector,
    ingress: [{ from: [{ ipBlock: { cidr: "0.0.0.0/0", except: ["10.42.0.0/16"] } }] }],
  };
  await kernel.apply(buildView(pods, ipBlockPolicy));
  assert.ok(reaches(outside, "10.42.0.2") && !reaches(checkout, "10.42.0.2"));
  const egressPolicy = {
    podSelector,
    egress: [{ to: [{ ipBlock: { cidr: "192.0.2.0/24" } }], ports: [{ port: 443 }] }],
  };
  await kernel.apply(buildView(pods, { ...egressPolicy, policyTypes: ["Egress"] }));
  assert.ok(reaches(web, "192.0.2.7", 443) && !reaches(web, "192.0.2.7") && !reaches(web, "10.42.0.3", 443));
  assert.ok(reaches(checkout, "10.42.0.2"));
  assert.equal(forwardChainHandle(), originalHandle, "the table was changed, not replaced");

  // Add a NAT rule, as on a real node, so that conntrack tracks connections even while no policy exists.
  run("nft", "add table ip node");
  run("nft", "add chain ip node postrouting { type nat hook postrouting priority srcnat; }");
  run("nft", "add rule ip node postrouting ip daddr 198.51.100.1 masquerade");

  // Set up five addresses to test egress to the ingress proxy:
  // - 192.0.2.1 and 192.0.2.2: the proxy on this node
  // - 192.0.2.7: the proxy on another node
  // - 192.0.2.80: a Gateway
  // - 192.0.2.81: a Service that is DNATed to a pod, bypassing the proxy
  for (const address of [proxyAddress, "192.0.2.1", "192.0.2.2"])
    run("ip", "address", "add", `${address}/32`, "dev", "lo");
  run("nft", "add chain ip node prerouting { type nat hook prerouting priority dstnat; }");
  run("nft", `add rule ip node prerouting ip daddr { 192.0.2.1, 192.0.2.2 } tcp dport 80 dnat to ${proxyAddress}:80`);
  run("nft", "add rule ip node prerouting ip daddr 192.0.2.80 tcp dport 80 dnat to 192.0.2.1:30080");
  run("nft", "add rule ip node prerouting ip daddr 192.0.2.81 tcp dport 80 dnat to 10.42.0.3:80");
  // Applies an egress rule to the web pod. Returns the last octet of each address that the pod can then reach.
  const reachableHostsUnder = async (rule: NetworkPolicyEgressRule) => {
    await kernel.apply(buildView(pods, { podSelector, policyTypes: ["Egress"], egress: [rule] }));
    const hosts = [1, 2, 7, 80, 81];
    const script = `for n in ${hosts.join(" ")}; do
      (timeout 1 bash -c "echo > /dev/tcp/192.0.2.$n/80" 2>&1 | grep -q refused && echo $n) & done; wait`;
    const lines = runInNamespace(web, "bash", "--norc", "-c", script).stdout.split("\n");
    return hosts.filter((host) => lines.includes(`${host}`));
  };
  const ingressControllerPeer = {
    namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": "ingress-nginx" } },
  };
  const ipBlockPeers = ["192.0.2.2/32", "192.0.2.80/31"].map((cidr) => ({ ipBlock: { cidr } }));
  assert.deepEqual(await reachableHostsUnder({ to: [ingressControllerPeer] }), [1, 2, 7, 80]);
  assert.deepEqual(await reachableHostsUnder({ to: ipBlockPeers }), [2, 80]);
  assert.deepEqual(
    await reachableHostsUnder({ to: [ingressControllerPeer, ...ipBlockPeers], ports: [{ port: 443 }] }),
    [],
  );

  // An app's limits open only the published port that is allowed, and record what they refuse.
  run("nft", "add rule ip node prerouting ip daddr { 192.0.2.1, 10.43.0.9 } tcp dport 587 dnat to 10.42.0.3:80");
  const limitedView = (allowed: string[], shopPods = pods.slice(0, 1)) =>
    buildPolicyView({
      node,
      serviceCidr: "10.43.0.0/16",
      policies: [limitsPolicy({ namespace: "my-shop", apps: ["my-shop"], allowed, clusterCidr: node.clusterCidr })],
      pods: [
        ...shopPods.map((pod) => ({ ...pod, namespace: "my-shop" })),
        ...pods.slice(1).map((pod) => ({ ...pod, namespace: "mail" })),
      ],
      namespaces: new Map(),
    });
  await kernel.apply(limitedView([publishedPortAccess("other", "587/TCP"), publishedPortAccess("mail", "587/UDP")]));
  assert.ok(!reaches(web, "192.0.2.1", 587));
  const refusal = { namespace: "my-shop", source: "10.42.0.2", address: "192.0.2.1", port: "587/TCP" };
  const assertRecorded = async (firewall: KernelPolicies) =>
    assert.deepEqual(
      (await firewall.refusals()).map((one) => ({ ...one, secondsAgo: one.secondsAgo < 100 })),
      [{ ...refusal, endpoint: "10.42.0.3", secondsAgo: true }],
    );
  await assertRecorded(kernel);
  await kernel.apply(limitedView([], []));
  await assertRecorded(kernel);
  const restarted = new KernelPolicies();
  await restarted.apply(limitedView([publishedPortAccess("mail", "587/TCP")]));
  await assertRecorded(restarted);
  assert.ok(reaches(web, "192.0.2.1", 587));
  assert.ok(!reaches(web, "10.43.0.9", 587) && !reaches(web, "10.42.0.3", 587) && !reaches(web, "192.0.2.81"));

  // An open connection keeps working in both directions after a policy denies it.
  await kernel.apply(undefined);
  const echo = spawn("nsenter", ["-t", String(web.pid), "-n", process.execPath, "-e", echoServerScript]);
  while (!/ [0-9A-F]+:0051 0+:0000 0A/.test(runInNamespace(web, "cat", "/proc/net/tcp").stdout)) run("true");
  const client = spawn("nsenter", [
    "-t",
    String(checkout.pid),
    "-n",
    "bash",
    "-c",
    "exec 3<>/dev/tcp/10.42.0.2/81; cat <&3 & cat >&3",
  ]);
  const roundTrip = (text: string) =>
    new Promise((resolve) => {
      client.stdout.once("data", resolve);
      client.stdin.write(text);
    });
  assert.ok(reaches(checkout, "10.42.0.2", 81));
  assert.equal(String(await roundTrip("before")), "before");
  await kernel.apply(buildView(pods, { podSelector, policyTypes: ["Ingress", "Egress"] }));
  assert.equal(String(await roundTrip("after")), "after");
  assert.ok(!reaches(checkout, "10.42.0.2", 81));
  client.kill();
  echo.kill();

  // Check that `restore` re-creates the rules after another process has removed them. Then simulate a node restart by
  // creating a new KernelPolicies.
  await kernel.apply(buildView(pods, { podSelector }));
  assert.deepEqual(await kernel.restore(), []);
  run("nft", "flush", "ruleset");
  assert.deepEqual(await kernel.restore(), ["nft table wherry-policy"]);
  assert.ok(!reaches(checkout, "10.42.0.2"));
  run("nft", "delete", "table", "ip", "wherry-policy");
  await kernel.apply(buildView(pods, fromCheckout));
  assert.ok(reaches(checkout, "10.42.0.2") && !reaches(guest, "10.42.0.2"));
  const afterRestart = new KernelPolicies();
  assert.deepEqual(await afterRestart.restore(), []);
  assert.ok(!reaches(guest, "10.42.0.2"), "the previous run's rules stay until new rules are applied");
  await afterRestart.apply(undefined);
  assert.ok(reaches(guest, "10.42.0.2"));
  assert.doesNotMatch(run("nft", "list", "ruleset"), /wherry/);
  await afterRestart.apply(buildView(pods, { podSelector }));
  await removePolicies();
  assert.doesNotMatch(run("nft", "list", "ruleset"), /wherry/);
  console.log("done");
} finally {
  for (const child of namespaceProcesses) child.kill("SIGKILL");
}
