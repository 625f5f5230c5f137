/**
 * Run by load_balancer_addresses.test.ts in a network namespace: `unshare -n bun addresses_scenario.ts`. Prints "done"
 * or throws.
 */
import { strict as assert } from "node:assert";
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import { join } from "node:path";

const run = (command: string, ...args: string[]) => execFileSync(command, args, { encoding: "utf8", stdio: "pipe" });
const pidOf = (child: ChildProcess) => child.pid ?? assert.fail("no process");
const address = "192.0.2.100";
const children: ChildProcess[] = [];

/** Creates a host in a new network namespace, attached to the bridge `sw0`. */
function createHost(name: string, hostAddress: string) {
  const child = spawn("unshare", ["-n", "sleep", "600"]);
  children.push(child);
  const pid = pidOf(child);
  while (run("readlink", `/proc/${pid}/ns/net`) === run("readlink", "/proc/self/ns/net")) run("true");
  run("ip", "link", "add", "name", name, "type", "veth", "peer", "name", "eth0", "netns", String(pid));
  run("ip", "link", "set", "dev", name, "master", "sw0", "up");
  const runOnHost = (...command: string[]) =>
    spawnSync("nsenter", ["-t", String(pid), "-n", ...command], { encoding: "utf8" });
  runOnHost("ip", "link", "set", "lo", "up");
  runOnHost("ip", "address", "add", `${hostAddress}/24`, "dev", "eth0");
  runOnHost("ip", "link", "set", "eth0", "up");
  const mac = /link\/ether (\S+)/.exec(runOnHost("ip", "link", "show", "eth0").stdout)?.[1] ?? "";
  return { pid, runOnHost, mac };
}

/** Starts addresses_process.ts on a host. The returned `send` sends one command and reads the reply. */
function startAddressProcess(pid: number) {
  const script = join(import.meta.dirname, "addresses_process.ts");
  const child = spawn("nsenter", ["-t", String(pid), "-n", process.execPath, script], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  children.push(child);
  return {
    child,
    send: (command: string) =>
      new Promise<string>((resolve) => {
        child.stdout.once("data", (chunk: Buffer) => resolve(chunk.toString().trim()));
        child.stdin.write(`${command}\n`);
      }),
  };
}

try {
  run("ip", "link", "add", "sw0", "type", "bridge");
  run("ip", "link", "set", "sw0", "up");
  const hostA = createHost("port1", "192.0.2.11");
  const hostB = createHost("port2", "192.0.2.12");
  const client = createHost("port3", "192.0.2.13");
  const processA = startAddressProcess(hostA.pid);
  const processB = startAddressProcess(hostB.pid);
  // "Connection refused" proves that a host has the address.
  const isReachable = () =>
    /refused/.test(client.runOnHost("timeout", "2", "bash", "--norc", "-c", `echo > /dev/tcp/${address}/9`).stderr);
  const cachedMac = () => /lladdr (\S+)/.exec(client.runOnHost("ip", "neigh", "show", address).stdout)?.[1];
  const hasAddress = (host: typeof hostA) =>
    host.runOnHost("ip", "address", "show", "dev", "lo").stdout.includes(address);
  const until = async (description: string, condition: () => boolean | Promise<boolean>) => {
    const endMs = performance.now() + 10_000;
    while (!(await condition())) assert.ok(performance.now() < endMs, `timed out waiting for ${description}`);
  };

  // A "movable" address can be taken over by another host, and a "fixed" address cannot.
  assert.equal(await processA.send(`set-movable ${address}`), "ok");
  await until("the address to be reachable", isReachable);
  assert.equal(cachedMac(), hostA.mac);
  await until("an ARP reply from host A", async () => (await processB.send(`probe ${address}`)) === address);
  // A probe also gets replies from hosts that do not run Wherry, such as a router. The client plays that role here.
  await until("an ARP reply from the client", async () => (await processB.send("probe 192.0.2.13")) === "192.0.2.13");
  assert.equal(await processB.send("probe 198.51.100.1"), "not probed: 198.51.100.1");

  // Move the address from host A to host B by setting it on B and clearing A's addresses ("set-movable" without
  // arguments). The client updates its ARP cache at once, although the old entry has not expired.
  assert.equal(await processB.send(`set-movable ${address}`), "ok");
  assert.equal(await processA.send("set-movable"), "ok");
  await until("the client to cache host B's MAC address", () => cachedMac() === hostB.mac);
  assert.ok(isReachable());
  assert.deepEqual([hasAddress(hostA), hasAddress(hostB)], [false, true]);

  // If the process dies, its movable addresses are removed, but its fixed addresses stay.
  processB.child.kill("SIGKILL");
  await until("the address to be removed", () => !hasAddress(hostB));
  assert.equal(await processA.send(`set-fixed ${address}`), "ok");
  processA.child.kill("SIGKILL");
  const restartedProcessA = startAddressProcess(hostA.pid);
  assert.equal(await restartedProcessA.send("probe"), "");
  assert.ok(hasAddress(hostA));
  assert.equal(await restartedProcessA.send("set-movable"), "ok");
  assert.ok(!hasAddress(hostA));

  // With arp_ignore, the address is assigned to the interface instead of lo.
  hostA.runOnHost("sysctl", "-q", "-w", "net.ipv4.conf.all.arp_ignore=1");
  assert.equal(await restartedProcessA.send(`set-movable ${address}`), "ok");
  client.runOnHost("ip", "neigh", "flush", "all");
  assert.ok(isReachable());
  assert.equal(await restartedProcessA.send("set-movable"), "ok");
  assert.doesNotMatch(hostA.runOnHost("ip", "address").stdout, /192\.0\.2\.100/);
  console.log("done");
} finally {
  for (const child of children) child.kill("SIGKILL");
}
