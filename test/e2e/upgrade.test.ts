/**
 * Upgrades three servers from a real build of the previous release, while clients use an Ingress on every node.
 * `UPGRADE_TEST=full` adds the slower cases. The upgrade guide's own commands need systemd, so systemd.test.ts runs
 * them.
 */

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { previousRelease } from "../../scripts/earlier_releases.ts";
import { Upgrade } from "../../src/cluster/upgrade/status.ts";
import { capture, eventually, must } from "./support/command.ts";
import { DockerInNamespace, TestNetwork } from "./support/docker_in_namespace.ts";
import { earlierExecutable, hasHistory } from "./support/earlier_release.ts";
import { install, installed, versionOf } from "./support/installed_executable.ts";
import { laterVersion as later, laterExecutable } from "./support/later_version.ts";
import { executable } from "./support/node_under_test.ts";

setDefaultTimeout(900_000);

const isFull = process.env.UPGRADE_TEST === "full";
const timeoutMs = 600_000;
const hostname = "shop.example.com";
const addresses = ["192.0.2.11", "192.0.2.12", "192.0.2.13"];
const serverUrl = `https://${addresses[0]}:6443`;

let directory: string;
let network: TestNetwork;
let [first, third]: DockerInNamespace[] = [];
const servers: DockerInNamespace[] = [];
const others: DockerInNamespace[] = [];
const children: ChildProcess[] = [];
const responses: string[] = [];
let earlier: string;
let current: string;
let containers: string[];

const hostOf = (host: DockerInNamespace | undefined) => host ?? expect.unreachable("the host was not created");
const run = (...args: string[]) => hostOf(first).client(executable, args, { timeoutMs });

async function mustRun(program: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await hostOf(first).client(program, args, { timeoutMs });
  if (code !== 0) throw new Error(`${program} ${args.join(" ")} exited with ${code}: ${stdout}${stderr}`);
  return stdout;
}

const wherry = (...args: string[]) => mustRun(executable, ...args);

function until(what: string, condition: () => Promise<boolean>): Promise<unknown> {
  return eventually(what, async () => (await Bun.sleep(250).then(condition)) || undefined, 240_000);
}

/** Packs NAME/wherry, and lists the archive in SHA256SUMS. It uses gzip, because xz takes much longer. */
async function pack(name: string): Promise<string> {
  await must("tar", ["-I", "gzip -1", "-cf", `${name}.tar.gz`, name], { cwd: directory, timeoutMs });
  const line = await must("sha256sum", [`${name}.tar.gz`], { cwd: directory, timeoutMs });
  await writeFile(join(directory, "SHA256SUMS"), line, { flag: "a" });
  return join(directory, `${name}.tar.gz`);
}

async function packExecutable(name: string, path: string): Promise<string> {
  await cp(path, join(directory, name, "wherry"));
  return pack(name);
}

/** An archive whose executable reports a version, and then runs `script` instead of a node. */
async function packBroken(name: string, script: string): Promise<string> {
  await mkdir(join(directory, name));
  const version = `[ "$1" != version ] || exec echo '{"clientVersion":{"version":"9.0.0"}}'`;
  await writeFile(join(directory, name, "wherry"), `#!/bin/sh\n${version}\n${script}\n`);
  return pack(name);
}

async function start(host: DockerInNamespace, flags: readonly string[] = []) {
  await host.startNode({ program: [installed(host)], flags, withoutReady: true });
  await until(`${host.name} to be ready`, async () => (await host.kubectl(["get", "--raw", "/readyz"])).code === 0);
}

const hasAllMembers = async () => (await wherry("member", "list")).includes("tolerates the loss of 1 more");

async function apply(...items: object[]): Promise<void> {
  const list = JSON.stringify({ apiVersion: "v1", kind: "List", items });
  const args = ["apply", "--server-side", "--validate=false", "-f", "-"];
  await until("the objects to be applied", async () => (await hostOf(first).kubectl(args, list)).code === 0);
}

async function runningContainers(): Promise<string[]> {
  const list = (host: DockerInNamespace) => must("docker", ["-H", `unix://${host.socket}`, "ps", "--quiet"]);
  return (await Promise.all(servers.map(list))).join("").trim().split("\n").sort();
}

/** Checks the installed files, and what the Nodes report. */
async function expectVersion(version: string, hosts = servers): Promise<void> {
  for (const host of hosts) expect(await versionOf(installed(host))).toBe(version);
  await until(`every Node to report ${version}`, async () => {
    const lines = (await wherry("status")).split("\n").filter((line) => line.startsWith("Node "));
    return lines.length >= 3 && lines.every((line) => line.endsWith(`, wherry ${version}`));
  });
}

async function expectUndisturbed(): Promise<void> {
  const seen = responses.length;
  await until("more responses", async () => responses.length > seen + 50);
  expect(responses.filter((line) => line.split(" ")[2] !== "200")).toEqual([]);
  expect(await runningContainers()).toEqual(containers);
}

const lastUpgrade = async () => Upgrade.parse(JSON.parse(await wherry("upgrade", "--status", "-o", "json")).upgrade);

const labels = { app: "web" };
const nginxConf =
  'daemon off; user root; pid /run/nginx.pid; events {} http { access_log off; server { return 200 "ok"; } }';
const container = {
  name: "nginx",
  image: "nginx:1.27",
  command: ["/usr/sbin/nginx", "-e", "/dev/stderr", "-c", "/settings/nginx.conf"],
  volumeMounts: [{ name: "settings", mountPath: "/settings" }],
};
const podSpec = {
  containers: [container],
  volumes: [{ name: "settings", configMap: { name: "web" } }],
};
const metadata = { name: "web" };

async function startLoad(): Promise<void> {
  const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "tls.key"];
  const subject = ["-subj", "/CN=shop", "-addext", `subjectAltName=DNS:${hostname}`];
  await must("openssl", ["req", "-x509", ...key, ...subject, "-out", "tls.crt"], { cwd: directory });
  const [certificate, keyFile] = [join(directory, "tls.crt"), join(directory, "tls.key")];
  const stringData = { "tls.crt": await readFile(certificate, "utf8"), "tls.key": await readFile(keyFile, "utf8") };
  const paths = [{ path: "/", pathType: "Prefix", backend: { service: { name: "web", port: { number: 80 } } } }];
  const spec = { rules: [{ host: hostname, http: { paths } }], tls: [{ hosts: [hostname], secretName: "web" }] };
  await apply(
    { apiVersion: "v1", kind: "Secret", metadata, type: "kubernetes.io/tls", stringData },
    { apiVersion: "networking.k8s.io/v1", kind: "Ingress", metadata, spec },
  );
  for (const address of addresses) {
    const curl = ["curl", "-s", "--noproxy", "*", "--max-time", "3", "--cacert", certificate];
    const target = ["--resolve", `${hostname}:443:${address}`, `https://${hostname}/`];
    await until(`the Ingress on ${address}`, async () => (await network.inside(...curl, ...target)) === "ok");
  }
  const program = [process.execPath, join(import.meta.dirname, "programs", "steady_clients.ts")];
  const args = [`--net=/var/run/netns/${network.name}`, ...program, certificate, hostname, ...addresses];
  const clients = spawn("nsenter", args, { stdio: ["pipe", "pipe", "inherit"] });
  children.push(clients);
  createInterface({ input: clients.stdout }).on("line", (line) => responses.push(line));
  await expectUndisturbed();
}

/** Deploys the app "shop" with the earlier release, and writes a row into its volume. */
async function deployShop(): Promise<void> {
  for (const host of servers) await host.importImage("busybox:1.36");
  const command = ["sh", "-c", "touch /data/index.html; exec httpd -f -p 8080 -h /data"];
  const web = { image: "busybox:1.36", command, restart: "always", expose: [8080], volumes: ["data:/data"] };
  const services = { web: { ...web, stop_signal: "SIGKILL" } };
  await mkdir(join(directory, "shop"));
  await writeFile(join(directory, "shop/compose.yaml"), JSON.stringify({ services, volumes: { data: {} } }));
  await mustRun(earlier, "deploy", join(directory, "shop"), "--host", "shop.home.arpa", "--tls", "internal");
  await wherry("exec", "-n", "shop", "deploy/web", "--", "sh", "-c", "echo kept >/data/rows");
}

/** Restores the last upgrade's backup with `program`, the release before that upgrade, and starts a server on it. */
async function expectBackupRestored(program: string): Promise<void> {
  const { path = "", passphraseFile = "" } = (await lastUpgrade()).backup ?? {};
  const spare = await DockerInNamespace.create("wherry-up6");
  try {
    const restored = ["--passphrase-file", passphraseFile, "--data-dir", join(spare.directory, "data")];
    expect(await mustRun(program, "restore", path, ...restored)).toContain("Restored the backup");
    const flags = ["--disable", "kubelet,proxy,controllers,scheduler"];
    await spare.startNode({ program: [program], flags, timeoutMs });
    const get = ["get", "secret/web", "ingress/web", "-o", "jsonpath={.items[*]['metadata.uid','data','spec']}"];
    const { stdout } = await spare.kubectl(get);
    expect(stdout).toContain("tls.key");
    expect(stdout).toContain(hostname);
    expect(stdout).toBe((await hostOf(first).kubectl(get)).stdout);
  } finally {
    await spare.destroy();
  }
}

describe.skipIf(!hasHistory)(`three servers of ${previousRelease} (needs the git history)`, () => {
  let currentArchive: string;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), "wherry-upgrade-"));
    network = await TestNetwork.create("wherry-up");
    await network.inside("ip", "address", "add", "192.0.2.50/24", "dev", "wharf0");
    for (const [at, address] of addresses.entries())
      servers.push(await DockerInNamespace.create(`wherry-up${at + 1}`, { address, network }));
    [first, , third] = servers;
    [earlier, currentArchive] = await Promise.all([
      earlierExecutable(previousRelease),
      packExecutable("wherry-current", executable),
      ...servers.map((host) => host.startDocker().then(() => host.importImage("nginx:1.27"))),
    ]);
    current = await versionOf(executable);

    let joining: string[] = [];
    for (const host of servers) {
      await install(host, earlier);
      await start(host, joining);
      if (host === first) joining = ["--server", serverUrl, "--token", (await wherry("token", "create")).trim()];
    }
    await until("all members", hasAllMembers);
    await apply(
      { apiVersion: "v1", kind: "ConfigMap", metadata, data: { "nginx.conf": nginxConf } },
      { apiVersion: "v1", kind: "Service", metadata, spec: { selector: labels, ports: [{ port: 80 }] } },
      ...servers.map(({ name }) => ({
        apiVersion: "v1",
        kind: "Pod",
        metadata: { name, labels },
        spec: { ...podSpec, nodeName: name },
      })),
    );
    await until("the pods", async () => (await wherry("get", "pods")).match(/1\/1/g)?.length === 3);
    await deployShop();
    containers = await runningContainers();
  }, 1_200_000);

  afterAll(async () => {
    console.log(`${responses.length} requests`);
    for (const child of children) child.kill("SIGKILL");
    await Promise.all([...servers, ...others].map((host) => host.destroy()));
    await network?.destroy();
    await rm(directory, { recursive: true, force: true });
  }, 240_000);

  test("no request fails and no container restarts during the upgrade to this build", async () => {
    await startLoad();
    expect(await mustRun(earlier, "upgrade", currentArchive, "--soak", "2s")).toEndWith("The upgrade is complete.\n");
    await expectBackupRestored(earlier);
    await expectVersion(current);
    await expectUndisturbed();
  });

  test.skipIf(!isFull)(
    "the cluster rolls back and upgrades again without a failed request (needs UPGRADE_TEST=full)",
    async () => {
      expect(await wherry("upgrade", "--rollback")).toEndWith("The rollback is complete.\n");
      await expectVersion(await versionOf(earlier));
      await expectUndisturbed();
      expect(await wherry("upgrade", currentArchive, "--soak", "2s")).toEndWith("The upgrade is complete.\n");
      await expectBackupRestored(earlier);
      await expectVersion(current);
      await expectUndisturbed();
    },
  );

  test("the next deploy of an app keeps its domain, its data and its container", async () => {
    await wherry("deploy", join(directory, "shop"));
    const curl = ["curl", "-fsk", "--noproxy", "*", "--resolve", `shop.home.arpa:443:${addresses[0]}`];
    expect(await network.inside(...curl, "https://shop.home.arpa/rows")).toBe("kept\n");
    await expectUndisturbed();
  });

  test("a damaged archive and a user who is not a cluster administrator are rejected", async () => {
    expect((await run("upgrade", currentArchive, "--sha256", "0".repeat(64))).stderr).toContain("is damaged");
    await wherry("create", "clusterrole", "almost", "--verb=*", "--resource=configmaps,secrets");
    await wherry("create", "clusterrolebinding", "almost", "--clusterrole=almost", "--user=jane");
    const body = ["create", "--as=jane", "--raw", "/wherry/v1/upgrade", "-f", "-"];
    expect((await hostOf(first).kubectl(body, '{"rollback":true}')).stderr).toContain("only cluster administrators");
  });

  test("a node whose new version does not start is rolled back, and the upgrade stops", async () => {
    const { code, stderr } = await run("upgrade", await packBroken("wherry-crash", "exit 7"));
    expect(stderr).toContain(`rolled back to ${current}: version 9.0.0 exited with code 7`);
    expect(code).toBe(1);
    expect((await lastUpgrade()).nodes.map(({ state }) => state).sort()).toEqual(["failed", "staged", "staged"]);
    await expectVersion(current);
    await expectUndisturbed();
  });

  describe.skipIf(!isFull)("the slower cases (needs UPGRADE_TEST=full)", () => {
    let laterArchive: string;

    beforeAll(async () => {
      laterArchive = await packExecutable("wherry-later", await laterExecutable());
    }, timeoutMs);

    test("wherry upgrade takes a backup and replaces every node, the leader last, without a failed request", async () => {
      const { members } = JSON.parse(await wherry("get", "--raw", "/wherry/v1/members"));
      const leader = members.find(({ isLeader }: { isLeader: boolean }) => isLeader).name;
      const output = await wherry("upgrade", laterArchive, "--soak", "2s");
      console.log(output);
      expect(output).toEndWith(`${leader} (server): runs ${later}\nThe upgrade is complete.\n`);
      await expectVersion(later);
      expect(await wherry("get", "nodes")).toContain("v1.37.0+wherry.9.9.9.g0123abcd");
      expect(servers.map(({ isRunning }) => isRunning)).toEqual([true, true, true]);
      await expectUndisturbed();
      await expectBackupRestored(executable);
    });

    test("a rollback and an older executable are rejected if the cluster uses a newer format", async () => {
      const formats = ["configmap", "wherry-stored-formats", "--namespace=kube-system"];
      await wherry("patch", ...formats, "--type=merge", "--patch", '{"data":{"future":"9.9.9"}}');
      expect((await run("upgrade", "--rollback")).stderr).toContain("has used future, which requires 9.9.9 or later");
      const record = (host: DockerInNamespace) => join(host.directory, "data", "minimum-version.json");
      for (const host of servers)
        await until("the record", async () => (await readFile(record(host), "utf8")).includes("9.9.9"));
      const old = await capture(executable, ["up", "--data-dir", join(hostOf(first).directory, "data")]);
      expect([old.code, old.stderr]).toEqual([2, expect.stringContaining("is too old for the data directory")]);

      await wherry("patch", ...formats, "--type=merge", "--patch", '{"data":{"future":null}}');
      for (const host of servers) await rm(record(host));
    });

    test("a node that keeps crashing returns to its previous version", async () => {
      const host = hostOf(third);
      for (let crashes = 0; crashes < 3; crashes++) {
        await host.stopNode("SIGKILL");
        // Wait for the ready line, because /readyz passes before the kubelet is ready. A crash before that line does
        // not count if a later start succeeds.
        await host.startNode({ program: [installed(host)], timeoutMs: 240_000 });
      }
      await until("the rollback", async () => {
        expect(host.nodeLog()).toContain(`rolled back to Wherry ${current}`);
        return (await lastUpgrade()).phase === "failed";
      });
      expect((await lastUpgrade()).error).toContain(`rolled back to ${current}: version ${later} crashed 3 times`);
      expect(await versionOf(installed(host))).toBe(current);
      await until("all members", hasAllMembers);
      await expectUndisturbed();
    });

    test("a rollback restores every node without a failed request", async () => {
      expect(await wherry("upgrade", "--rollback")).toEndWith("The rollback is complete.\n");
      await expectVersion(current);
      await expectUndisturbed();
      expect((await run("upgrade", "--rollback")).stderr).toContain("there is nothing to roll back");
    });

    test("a node that is killed during its trial starts the old version", async () => {
      const marker = join(directory, "trial.pid");
      const archive = await packBroken("wherry-hang", `echo $PPID $$ >${marker}; exec sleep 600`);
      const upgrade = run("upgrade", archive);
      await until("the trial", async () => (await readFile(marker, "utf8")).endsWith("\n"));
      const [parent, child = Number.NaN] = (await readFile(marker, "utf8")).split(" ").map(Number);
      const host = hostOf(servers.find(({ pid }) => pid === parent));
      await host.stopNode("SIGKILL");
      process.kill(child, "SIGKILL");
      await start(host);
      expect((await upgrade).stderr).toContain("the node was restarted while it was trying 9.0.0");
      await expectVersion(current);
      await expectUndisturbed();
    });

    test("an agent and a witness that share an executable are upgraded too, even if the command is killed", async () => {
      const agent = await DockerInNamespace.create("wherry-up4", { address: "192.0.2.14", network });
      const witness = await DockerInNamespace.create("wherry-up5", { address: "192.0.2.15", network });
      others.push(agent, witness);
      await agent.startDocker();
      await install(agent, executable);
      const joining = ["--server", serverUrl, "--token", (await wherry("token", "create")).trim()];
      await agent.startNode({ program: [installed(agent)], flags: ["--agent", ...joining] });
      const inside = (host: DockerInNamespace, ...command: string[]) => {
        const env = { ...process.env, KUBECONFIG: join(host.directory, "data", "kubeconfig.yaml") };
        const child = spawn("nsenter", [`--net=/var/run/netns/${host.name}`, ...command], { env, stdio: "ignore" });
        children.push(child);
        return child;
      };
      const own = ["--name", witness.name, "--data-dir", join(witness.directory, "witness")];
      inside(witness, installed(agent), "witness", ...own, ...joining);
      await until("the witness", async () => {
        const { members } = JSON.parse(await wherry("get", "--raw", "/wherry/v1/members"));
        return members.filter(({ connected }: { connected: boolean }) => connected).length === 4;
      });

      const command = inside(hostOf(first), executable, "upgrade", laterArchive, "--soak", "2s");
      const exited = once(command, "exit");
      await until("the upgrade to start", async () => (await lastUpgrade()).version === later);
      command.kill("SIGKILL");
      await exited;
      console.log(await wherry("upgrade", "--wait"));
      await expectVersion(later, [...servers, agent]);
      expect((await lastUpgrade()).nodes.map(({ state }) => state)).toEqual(Array(5).fill("done"));
      await expectUndisturbed();
    });
  });
});
