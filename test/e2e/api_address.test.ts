/** Three servers without kubelets and a client, each in its own network namespace on one switch. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { capture, eventually, must } from "./support/command.ts";
import { TestNetwork } from "./support/docker_in_namespace.ts";
import { executable } from "./support/node_under_test.ts";

const address = "192.0.2.50";
const url = `https://${address}:6443`;
const servers = [1, 2, 3];
const client = 4;
const prefix = `vip${process.pid}-`;
const running = new Map<number, { readonly child: ChildProcess; output: string }>();
let directory = "";
let network: TestNetwork;
let token = "";

const enter = (host: number) => `--net=/var/run/netns/${prefix}${host}`;
const inside = (host: number, ...command: string[]) => must("nsenter", [enter(host), ...command]);
const kubeconfig = () => join(directory, "1", "kubeconfig.yaml");
const wherry = (host: number, ...args: string[]) =>
  capture("nsenter", [enter(host), executable, ...args], {
    env: { KUBECONFIG: kubeconfig(), NO_PROXY: "*", PATH: `${directory}:${process.env.PATH}` },
  });
const upArguments = (host: number, apiAddress = address) => [
  ...["up", "--node-name", `s${host}`, "--data-dir", join(directory, String(host))],
  ...["--disable", "kubelet,proxy,controllers,scheduler", "--api-address", apiAddress],
  ...(host === 1 ? [] : ["--server", url, "--token", token]),
];

async function start(host: number): Promise<void> {
  // A service has no SHLVL, which can make bash read the .bashrc in HOME.
  const env = { PATH: process.env.PATH, HOME: directory };
  const server = { child: spawn("nsenter", [enter(host), executable, ...upArguments(host)], { env }), output: "" };
  running.set(host, server);
  for (const stream of [server.child.stdout, server.child.stderr])
    stream.on("data", (chunk) => {
      server.output += chunk;
    });
  const isReady = () => server.output.includes("ready https") || Promise.reject(new Error(server.output));
  await eventually(`server ${host}`, isReady, 90_000);
}

async function stop(host: number, signal: NodeJS.Signals): Promise<void> {
  const child = running.get(host)?.child;
  if (child?.exitCode === null && child.kill(signal)) await once(child, "exit");
  running.delete(host);
}

async function holders(): Promise<number[]> {
  const listings = await Promise.all(servers.map((host) => inside(host, "ip", "-o", "-4", "address")));
  return servers.filter((_, index) => listings[index]?.includes(`${address}/32`));
}

const onlyHolder = () =>
  eventually("exactly one holder", async () => {
    const found = await holders();
    return found.length === 1 && found[0];
  });

const waitForAllVoters = () =>
  eventually("three connected voters", async () => {
    const { members } = JSON.parse((await wherry(client, "-s", url, "get", "--raw", "/wherry/v1/members")).stdout);
    return (
      members.filter((member: { role: string; connected: boolean }) => member.role === "voter" && member.connected)
        .length === 3
    );
  });

/** Applies the fault to the holder, and waits until another server has taken over. Returns the former holder. */
async function failOver(name: string, fault: (host: number) => unknown): Promise<number> {
  const before = await onlyHolder();
  const startedMs = performance.now();
  const applied = fault(before);
  await eventually("another holder", async () => (await holders()).some((host) => host !== before));
  const movedMs = performance.now() - startedMs;
  await applied;
  await eventually("the former holder to release it", async () => (await onlyHolder()) !== before);
  await eventually("the API", async () => (await wherry(client, "-s", url, "get", "ns", "default")).code === 0);
  console.log(`${name}: the address moved after ${Math.round(movedMs)} ms`);
  // The target is 2 s. The limit allows for a busy host, and is still below the address's lifetime in the kernel.
  expect(movedMs).toBeLessThan(6000);
  return before;
}

describe.skipIf(process.getuid?.() !== 0)("--api-address (needs root)", () => {
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), prefix));
    await writeFile(join(directory, ".bashrc"), "exit\n");
    network = await TestNetwork.create(`${prefix}sw`);
    for (const host of [...servers, client]) {
      await must("ip", ["netns", "add", prefix + host]);
      await inside(
        host,
        "ip",
        "link",
        "add",
        "uplink0",
        "type",
        "veth",
        "peer",
        "name",
        `p${host}`,
        "netns",
        network.name,
      );
      await network.inside("ip", "link", "set", `p${host}`, "master", "wharf0", "up");
      await inside(host, "ip", "address", "add", `192.0.2.1${host}/24`, "dev", "uplink0");
      for (const device of ["lo", "uplink0"]) await inside(host, "ip", "link", "set", device, "up");
    }
  });

  afterAll(async () => {
    for (const host of servers) await stop(host, "SIGKILL");
    for (const host of [...servers, client]) await capture("ip", ["netns", "del", prefix + host]);
    await network.destroy();
    await rm(directory, { recursive: true, force: true });
  });

  test("an address outside the subnet, or one that another host has, is rejected", async () => {
    const rejected = (message: string) => ({ code: 2, stderr: expect.stringContaining(message) });
    expect(await wherry(1, ...upArguments(1, "198.51.100.5"))).toMatchObject(rejected("subnets (192.0.2.0/24)"));
    expect(await wherry(1, ...upArguments(1, "192.0.2.14"))).toMatchObject(rejected("already uses it"));
  });

  test("servers join through the address, unless they have a different one", async () => {
    await start(1);
    expect(await onlyHolder()).toBe(1);
    token = (await wherry(client, "-s", url, "token", "create")).stdout.trim();
    expect((await wherry(2, ...upArguments(2, "192.0.2.51"))).stderr).toContain(`--api-address ${address}`);
    await start(2);
    await start(3);
    await waitForAllVoters();
    expect(await holders()).toHaveLength(1);
  });

  test("connect adds the address that it used to the API server's certificate", async () => {
    await inside(2, "ip", "address", "add", "192.0.2.99/24", "dev", "uplink0");
    // The stand-in runs its last argument on the first server.
    const variables = `SSH_CONNECTION="192.0.2.14 50000 192.0.2.12 22" WHERRY_DATA_DIR=${join(directory, "1")}`;
    const ssh = `#!/bin/sh\nshift $(($# - 1))\n${variables} exec nsenter ${enter(1)} sh -c "$1"\n`;
    await symlink(executable, join(directory, "wherry"));
    await writeFile(join(directory, "ssh"), ssh, { mode: 0o755 });
    const saved = join(directory, "laptop.yaml");
    const { stdout } = await wherry(client, "connect", "root@192.0.2.99", "--kubeconfig", saved);
    expect(stdout).toContain("Added 192.0.2.99 to the API server's certificate");
    expect(await readFile(saved, "utf8")).toContain("server: https://192.0.2.99:6443\n");
    expect((await wherry(client, "get", "ns", "--kubeconfig", saved)).code).toBe(0);
  });

  test("the address moves when its holder is killed", async () => {
    await start(await failOver("kill", (host) => stop(host, "SIGKILL")));
    await waitForAllVoters();
  });

  test("the address moves when its holder's link goes down, and has one holder afterwards", async () => {
    const host = await failOver("cable", (host) => network.setLink(`p${host}`, "down"));
    await network.setLink(`p${host}`, "up");
    await waitForAllVoters();
    expect(await holders()).toHaveLength(1);
  });

  test("the address leaves a holder that is on the network but has no quorum", async () => {
    const drop = "tcp sport 2380 drop; tcp dport 2380 drop;";
    const rules = `table ip cut { chain input { type filter hook input priority 0; ${drop} }; chain output { type filter hook output priority 0; ${drop} }; }`;
    const host = await failOver("no quorum", (host) => inside(host, "nft", rules));
    await inside(host, "nft", "delete table ip cut");
    await waitForAllVoters();
  });

  test("the address moves when its holder hangs", async () => {
    const host = await failOver("hang", (host) => running.get(host)?.child.kill("SIGSTOP"));
    running.get(host)?.child.kill("SIGCONT");
    await waitForAllVoters();
    await onlyHolder();
  });

  test("the address moves when its holder stops, and no server holds it without a quorum", async () => {
    await failOver("stop", (host) => stop(host, "SIGTERM"));
    const holder = await onlyHolder();
    for (const host of servers) if (host !== holder) await stop(host, "SIGKILL");
    await eventually("no holder", async () => (await holders()).length === 0);
  });
});
