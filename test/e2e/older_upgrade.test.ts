/**
 * Upgrades from a real build of a release that cannot share a cluster with this one. `UPGRADE_FROM=COMMIT` selects the
 * release, and adds the joint restart of a cluster.
 */

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { basename, dirname, join } from "node:path";
import { z } from "zod";
import { newestOlderRelease, olderReleases } from "../../scripts/earlier_releases.ts";
import { replicaRecordOf } from "../../src/kinds/storage/replicated.ts";
import { eventually, must } from "./support/command.ts";
import { DockerInNamespace, TestNetwork } from "./support/docker_in_namespace.ts";
import { earlierExecutable, hasHistory } from "./support/earlier_release.ts";
import { install, installed, versionOf } from "./support/installed_executable.ts";
import { failoverClass } from "./support/ledger.ts";
import { executable } from "./support/node_under_test.ts";

const timeoutMs = 600_000;
setDefaultTimeout(timeoutMs);

const from = z
  .enum(olderReleases, { error: `UPGRADE_FROM must be one of ${olderReleases.join(", ")}` })
  .parse(process.env.UPGRADE_FROM ?? newestOlderRelease);
/** 0.1 has no `wherry upgrade`, agents or replicated volumes. */
const isFirstSeries = from === "356f0a1" || from === "41dc87e";
const withoutEvictionFlags = from === "356f0a1";
/**
 * The hosts share this machine's kernel, which a watchdog would reboot. The agent has no volume to fence, and an agent
 * of 0.2.0 refuses this flag.
 */
const serverFlags = isFirstSeries ? [] : ["--watchdog-device=none"];

/** It has no automatic failover, so a restart of all servers moves nothing. */
const copiedClass = { ...failoverClass, metadata: { name: "copied" }, parameters: {} };

function until(what: string, condition: () => Promise<boolean>): Promise<unknown> {
  return eventually(what, async () => (await Bun.sleep(250).then(condition)) || undefined, 240_000);
}

async function mustRun(host: DockerInNamespace, program: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await host.client(program, args, { timeoutMs });
  if (code !== 0) throw new Error(`${program} ${args.join(" ")} exited with ${code}: ${stdout}${stderr}`);
  return stdout;
}

const startNode = (host: DockerInNamespace, ...flags: string[]) =>
  host.startNode({
    program: [installed(host)],
    flags: flags.includes("--agent") ? flags : [...serverFlags, ...flags],
    withoutReady: true,
    withoutEvictionFlags,
  });

const untilReady = (host: DockerInNamespace) =>
  until(`${host.name} to be ready`, async () => (await host.kubectl(["get", "--raw", "/readyz"])).code === 0);

async function checksumFlag(path: string): Promise<string> {
  return `--sha256=${(await must("sha256sum", [path], { timeoutMs })).slice(0, 64)}`;
}

async function containersOf(hosts: readonly DockerInNamespace[]): Promise<string[]> {
  const list = (host: DockerInNamespace) => must("docker", ["-H", `unix://${host.socket}`, "ps", "--quiet"]);
  return (await Promise.all(hosts.map(list))).join("").trim().split("\n").sort();
}

/** Starts a pod that has the row "kept" in /data/rows. */
async function startPod(server: DockerInNamespace, name: string, node: DockerInNamespace, storageClassName?: string) {
  const metadata = { name };
  const resources = { requests: { storage: "64Mi" } };
  const claim = {
    apiVersion: "v1",
    kind: "PersistentVolumeClaim",
    metadata,
    spec: { storageClassName, accessModes: ["ReadWriteOnce"], resources },
  };
  const source = storageClassName === undefined ? { emptyDir: {} } : { persistentVolumeClaim: { claimName: name } };
  const container = {
    name,
    image: "busybox:1.36",
    command: ["sleep", "3600"],
    volumeMounts: [{ name: "data", mountPath: "/data" }],
  };
  const spec = {
    nodeSelector: { "kubernetes.io/hostname": node.name },
    containers: [container],
    volumes: [{ name: "data", ...source }],
  };
  const items = [...(storageClassName === undefined ? [] : [claim]), { apiVersion: "v1", kind: "Pod", metadata, spec }];
  const list = JSON.stringify({ apiVersion: "v1", kind: "List", items });
  const apply = ["apply", "--server-side", "--validate=false", "-f", "-"];
  await until(`the objects of ${name}`, async () => (await server.kubectl(apply, list)).code === 0);
  const write = ["exec", name, "--", "sh", "-c", "echo kept >/data/rows"];
  await until(`the pod ${name}`, async () => (await server.client(executable, write)).code === 0);
}

const rowsOf = (server: DockerInNamespace, pod: string) =>
  mustRun(server, executable, "exec", pod, "--", "cat", "/data/rows");

describe.skipIf(!hasHistory)(`a single server of ${from} (needs the git history)`, () => {
  let host: DockerInNamespace;
  let earlier: string;

  beforeAll(async () => {
    host = await DockerInNamespace.create("wherry-old");
    earlier = await earlierExecutable(from);
    await host.startDocker();
    await host.importImage("busybox:1.36");
    await install(host, earlier);
    await startNode(host);
    await untilReady(host);
    await startPod(host, "app", host);
  }, 1_200_000);

  afterAll(() => host?.destroy(), 240_000);

  test("is upgraded by its own command, and keeps its containers", async () => {
    const containers = await containersOf([host]);
    if (isFirstSeries) {
      await install(host, executable);
      await host.stopNode("SIGTERM");
      await startNode(host);
    } else {
      const soak = from === "8bff029" ? [] : ["--soak", "2s"];
      // 0.2.0 accepts no plain executable.
      const archive = join(host.directory, "wherry.tar");
      await must(
        "tar",
        ["-cf", archive, "--transform=s,.*,wherry-current/wherry,", "-C", dirname(executable), basename(executable)],
        { timeoutMs },
      );
      const output = await mustRun(host, earlier, "upgrade", archive, await checksumFlag(archive), ...soak);
      expect(output).toEndWith("The upgrade is complete.\n");
    }
    await untilReady(host);
    expect(await versionOf(installed(host))).toBe(await versionOf(executable));
    await until("the pod", async () => (await rowsOf(host, "app")) === "kept\n");
    expect(await containersOf([host])).toEqual(containers);
  });

  test("then lets the old client read, and refuses its writes with the install command", async () => {
    expect(await mustRun(host, earlier, "get", "pods")).toContain("app");
    const { code, stderr } = await host.client(earlier, ["delete", "pod", "app"]);
    expect(stderr).toContain("install.sh");
    expect(code).toBe(1);
    expect(await rowsOf(host, "app")).toBe("kept\n");
  });
});

describe.skipIf(!hasHistory || process.env.UPGRADE_FROM === undefined)(
  `a cluster of ${from} (needs UPGRADE_FROM)`,
  () => {
    let network: TestNetwork;
    let first: DockerInNamespace;
    let second: DockerInNamespace;
    let witness: DockerInNamespace;
    let agent: DockerInNamespace;
    const hosts: DockerInNamespace[] = [];
    let earlier: string;
    let joining: string[];
    let containers: string[];

    const withDocker = () => (isFirstSeries ? [first, second] : [first, second, agent]);
    const status = async () => (await first.client(executable, ["status"], { timeoutMs })).stdout;
    const readyNodeCount = async () => (await mustRun(first, executable, "get", "nodes")).match(/ Ready /g)?.length;

    async function start(host: DockerInNamespace): Promise<void> {
      if (host === witness) host.startWitness(joining, installed(host));
      else if (host === agent) await startNode(host, "--agent", ...joining);
      else await startNode(host, ...(host === first ? [] : joining));
    }

    async function restartTogether(restarted: readonly DockerInNamespace[]): Promise<void> {
      for (const host of restarted) await install(host, executable);
      await Promise.all(restarted.map((host) => host.stopNode("SIGTERM")));
      await Promise.all(restarted.map(start));
    }

    async function isProtected(): Promise<boolean> {
      const { items } = JSON.parse(await mustRun(first, executable, "get", "pv", "-o", "json"));
      return replicaRecordOf(items[0])?.state === "Protected";
    }

    beforeAll(async () => {
      network = await TestNetwork.create("wherry-old");
      earlier = await earlierExecutable(from);
      const create = async (number: number) => {
        const host = await DockerInNamespace.create(`wherry-old${number}`, { address: `192.0.2.1${number}`, network });
        hosts.push(host);
        await install(host, earlier);
        return host;
      };
      first = await create(1);
      second = await create(2);
      if (!isFirstSeries) {
        witness = await create(3);
        agent = await create(4);
      }
      await Promise.all(withDocker().map((host) => host.startDocker().then(() => host.importImage("busybox:1.36"))));
      await start(first);
      await untilReady(first);
      joining = [
        "--server",
        "https://192.0.2.11:6443",
        "--token",
        (await mustRun(first, earlier, "token", "create")).trim(),
      ];
      await start(second);
      await untilReady(second);
      for (const host of hosts.slice(2)) await start(host);
      await until("the nodes", async () => (await readyNodeCount()) === withDocker().length);
      if (isFirstSeries) await startPod(first, "db", first);
      else {
        await until("the witness", async () => (await status()).includes("tolerates the loss of 1 more"));
        await until(
          "the class",
          async () =>
            (await first.kubectl(["apply", "--validate=false", "-f", "-"], JSON.stringify(copiedClass))).code === 0,
        );
        await startPod(first, "db", second, copiedClass.metadata.name);
        await startPod(first, "worker", agent);
        await until("the volume's copy", isProtected);
      }
      containers = await containersOf(withDocker());
    }, 1_200_000);

    afterAll(async () => {
      await Promise.all(hosts.map((host) => host.destroy()));
      await network?.destroy();
    }, 240_000);

    test("wherry upgrade gives the steps, and uploads nothing", async () => {
      const { code, stderr } = await first.client(executable, ["upgrade", executable, await checksumFlag(executable)], {
        timeoutMs,
      });
      expect(stderr).toContain("restart them together");
      if (!isFirstSeries) expect(stderr).toContain(`${agent.name} runs ${await versionOf(earlier)}`);
      expect(code).toBe(1);
      expect(await must("find", [join(first.directory, "data"), "-path", "*/upgrade/*", "-size", "+512k"])).toBe("");
    });

    test("upgraded servers refuse the nodes that were left out, which keep running, and status names them", async () => {
      const leftOut = isFirstSeries ? [second] : [witness, agent];
      await restartTogether(hosts.filter((host) => !leftOut.includes(host)));
      const version = await versionOf(earlier);
      const names = leftOut.map(({ name }) => `${name} (${version})`).join(", ");
      await until("the refusals", async () => (await status()).includes(`this server refuses ${names}`));
      expect(await status()).toContain("restart them together");
      expect(hosts.filter(({ isRunning }) => !isRunning)).toEqual([]);
    });

    if (!isFirstSeries)
      test("a server that has gone back is refused too, and keeps running", async () => {
        await restartTogether([witness, agent]);
        await install(second, earlier);
        await second.stopNode("SIGTERM");
        await start(second);
        const refusal = `this server refuses ${second.name} (${await versionOf(earlier)})\n`;
        await until("the refusal", async () => (await status()).includes(refusal));
        expect(second.isRunning).toBe(true);
      });

    test("after a joint restart, the cluster is healthy, and has kept its containers and its data", async () => {
      await restartTogether(hosts);
      await until("a healthy cluster", async () => {
        const { stdout } = await first.client(executable, ["status", "-o", "json"], { timeoutMs });
        return JSON.parse(stdout).clusterHealthy;
      });
      await until("the pod", async () => (await rowsOf(first, "db")) === "kept\n");
      if (!isFirstSeries) {
        await until("the agent's pod", async () => (await rowsOf(first, "worker")) === "kept\n");
        await until("the volume's copy", isProtected);
      }
      expect(await status()).not.toContain("Too old");
      expect(await containersOf(withDocker())).toEqual(containers);
    });
  },
);
