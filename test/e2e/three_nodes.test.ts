/**
 * Joins three servers into one cluster and tests it with kubectl. Each server has its own network namespace and Docker
 * daemon.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { replicaRecordOf } from "../../src/kinds/storage/replicated.ts";
import { capture, eventually } from "./support/command.ts";
import { DockerInNamespace, TestNetwork } from "./support/docker_in_namespace.ts";
import { volumeOf, wherry } from "./support/volume_cluster.ts";

setDefaultTimeout(180_000);

/** The hosts share this machine's kernel, which a watchdog would reboot. */
const noWatchdog = "--watchdog-device=none";

let network: TestNetwork;
const hosts: DockerInNamespace[] = [];
const [first, second, third] = [0, 1, 2].map((at) => () => {
  const host = hosts[at];
  if (host === undefined) throw new Error(`there is no host ${at}`);
  return host;
}) as [() => DockerInNamespace, () => DockerInNamespace, () => DockerInNamespace];

const kubectl = async (host: DockerInNamespace, ...args: string[]): Promise<string> => {
  const { code, stdout, stderr } = await host.kubectl(args);
  if (code !== 0) throw new Error(`kubectl ${args.join(" ")} on ${host.name} exited with ${code}: ${stderr}${stdout}`);
  return stdout;
};

/** If `work` fails, prints the cluster's status and the end of each server's log. */
async function withReport(host: DockerInNamespace, work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (error) {
    for (const args of ["status", "get pods -A -o wide", "get pv -o yaml"])
      console.error(await host.wherry(...args.split(" ")).then(({ stdout, stderr }) => stdout + stderr, String));
    for (const one of hosts) console.error(`${one.name}:\n${one.nodeLog().slice(-6000)}`);
    throw error;
  }
}

beforeAll(async () => {
  network = await TestNetwork.create("wherry-wharf");
  for (const number of [1, 2, 3])
    hosts.push(await DockerInNamespace.create(`wherry-n${number}`, { address: `192.0.2.1${number}`, network }));
  await Promise.all(hosts.map((host) => host.startDocker()));
  for (const host of hosts) for (const image of ["nginx:latest", "busybox:latest"]) await host.importImage(image);
}, 400_000);

afterAll(async () => {
  await Promise.all(hosts.map((host) => host.destroy()));
  await network?.destroy();
}, 240_000);

describe("three servers", () => {
  test("join one after the other with a token, and each becomes a voter", async () => {
    await first().startNode({ flags: [noWatchdog] });
    const { stdout: token } = await first().wherry("token", "create");
    for (const host of [second(), third()])
      await host.startNode({ flags: [noWatchdog, "--server", "https://192.0.2.11:6443", "--token", token.trim()] });
    await eventually("three voters", async () => {
      const { stdout } = await third().wherry("member", "list");
      return (stdout.match(/voter/g) ?? []).length === 3 && stdout.includes("tolerates the loss of 1 more");
    });
    for (const host of hosts) {
      const nodes = await kubectl(host, "get", "nodes");
      for (const { name } of hosts) expect(nodes).toMatch(new RegExp(`^${name} +Ready `, "m"));
    }
  });

  test("a wrong token and a token for another cluster are rejected with a reason", async () => {
    const { stdout: token } = await first().wherry("token", "create");
    const wrong = `${token.trim().slice(0, -1)}${token.trim().endsWith("a") ? "b" : "a"}`;
    const other = token.trim().replace(/^w1\.[0-9a-f]{64}/, `w1.${"0".repeat(64)}`);
    const newHost = await DockerInNamespace.create("wherry-n4", { address: "192.0.2.14", network });
    try {
      const join = (value: string) =>
        newHost.wherry(
          "up",
          "--data-dir",
          `${newHost.directory}/data`,
          "--server",
          "https://192.0.2.11:6443",
          "--token",
          value,
        );
      for (const [value, reason] of [
        [wrong, "the token is unknown"],
        [other, "the token is for a different cluster"],
        ["0123456789abcdef", "not a join token"],
      ] as const) {
        const { code, stderr } = await join(value);
        expect([code, stderr]).toEqual([1, expect.stringContaining(reason)]);
      }
    } finally {
      await newHost.destroy();
    }
  });

  test("a Deployment is spread over them, and its Service is reached from each", async () => {
    await kubectl(second(), "create", "deployment", "web", "--image=nginx", "--port=80", "--replicas=6");
    await kubectl(third(), "rollout", "status", "deployment/web", "--timeout=120s");
    const nodes = (
      await kubectl(first(), "get", "pods", "-l", "app=web", "-o", "jsonpath={.items[*].spec.nodeName}")
    ).split(" ");
    for (const { name } of hosts) expect(nodes.filter((node) => node === name).length).toBe(2);
    await kubectl(first(), "expose", "deployment", "web", "--port=8080", "--target-port=80");
    const ip = await kubectl(second(), "get", "svc", "web", "--template={{.spec.clusterIP}}");
    // Send more requests than there are pods, so that some responses come from other nodes.
    for (const host of hosts)
      for (let times = 0; times < 12; times++)
        await eventually(`the page on ${host.name}`, async () =>
          (await host.inside("curl", "-sS", "--max-time", "5", `http://${ip}:8080/`)).includes("Welcome to nginx!"),
        );
    await kubectl(first(), "run", "client", "--image=busybox", "--restart=Never", "--", "sleep", "3600");
    await kubectl(first(), "wait", "--for=condition=Ready", "pod/client", "--timeout=60s");
    for (let times = 0; times < 6; times++)
      expect(await kubectl(second(), "exec", "client", "--", "wget", "-q", "-O-", `http://${ip}:8080/`)).toContain(
        "Welcome to nginx!",
      );
  });

  test("logs, exec and port-forward work from any server", async () => {
    const shell = ["--image=busybox", "--restart=Never", "--", "sh", "-c", "echo ahoy; exec sleep 3600"];
    await kubectl(first(), "run", "talker", ...shell);
    await kubectl(first(), "wait", "--for=condition=Ready", "pod/talker", "--timeout=60s");
    const web = (await kubectl(first(), "get", "pods", "-l", "app=web", "-o", "name")).split("\n")[0] ?? "";
    for (const host of hosts) {
      expect((await kubectl(host, "exec", "talker", "--", "echo", "out")).trim()).toBe("out");
      expect((await host.kubectl(["exec", "talker", "--", "sh", "-c", "exit 7"])).code).toBe(7);
      const echoed = await host.kubectl(["exec", "-i", "talker", "--", "cat"], "through and back");
      expect(echoed.stdout).toBe("through and back");
      expect(await kubectl(host, "logs", "talker")).toBe("ahoy\n");
      const missing = await host.kubectl(["logs", "talker", "-c", "nobody"]);
      expect([missing.code, missing.stderr]).toEqual([1, expect.stringContaining("container nobody is not valid")]);
      const forward = host.startKubectl("port-forward", web, "18080:80");
      try {
        await eventually(`the page through ${host.name}`, async () =>
          (await host.inside("curl", "-sS", "--max-time", "5", "http://127.0.0.1:18080/")).includes("Welcome"),
        );
      } finally {
        forward.kill("SIGTERM");
      }
    }
  });

  test("pods, Services and kubelets are reached through the API of any server", async () => {
    const pods = (await kubectl(first(), "get", "pods", "-l", "app=web", "-o", "name")).trim().split("\n");
    const raw = (host: DockerInNamespace, path: string) => kubectl(host, "get", "--raw", `/api/v1/${path}`);
    for (const host of hosts) {
      for (const pod of pods)
        expect(await raw(host, `namespaces/default/pods/${pod.slice("pod/".length)}/proxy/`)).toContain("Welcome");
      expect(await raw(host, "namespaces/default/services/web:8080/proxy/")).toContain("Welcome");
      for (const { name } of hosts) {
        expect(await raw(host, `nodes/${name}/proxy/healthz`)).toBe("ok");
        expect(await raw(host, `nodes/${name}/proxy/pods`)).toContain(`"nodeName":"${name}"`);
      }
    }
  });

  test("a drain under steady requests waits for the PodDisruptionBudget, and no request fails", async () => {
    const labels = { app: "shop" };
    const container = {
      name: "nginx",
      image: "nginx",
      imagePullPolicy: "IfNotPresent",
      readinessProbe: { httpGet: { port: 80 }, periodSeconds: 1 },
      lifecycle: { preStop: { sleep: { seconds: 2 } } },
    };
    const objects = [
      {
        apiVersion: "apps/v1",
        kind: "Deployment",
        metadata: { name: "shop" },
        spec: {
          replicas: 6,
          selector: { matchLabels: labels },
          template: { metadata: { labels }, spec: { containers: [container] } },
        },
      },
      {
        apiVersion: "policy/v1",
        kind: "PodDisruptionBudget",
        metadata: { name: "shop" },
        spec: { maxUnavailable: 1, selector: { matchLabels: labels } },
      },
      {
        apiVersion: "v1",
        kind: "Service",
        metadata: { name: "shop" },
        spec: { selector: labels, ports: [{ port: 80 }] },
      },
    ];
    const list = JSON.stringify({ apiVersion: "v1", kind: "List", items: objects });
    expect((await first().kubectl(["apply", "-f", "-"], list)).code).toBe(0);
    await kubectl(first(), "rollout", "status", "deployment/shop", "--timeout=120s");
    const budget = (state: string) => `--for=jsonpath={.status.disruptionsAllowed}=${state}`;
    await kubectl(first(), "wait", budget("1"), "pdb/shop", "--timeout=30s");
    const ip = await kubectl(first(), "get", "svc", "shop", "--template={{.spec.clusterIP}}");

    let isFinished = false;
    const statuses: string[] = [];
    const clients = hosts.map(async (host) => {
      const format = ["-o", "/dev/null", "-w", "%{http_code}"];
      while (!isFinished) {
        statuses.push(await host.inside("curl", "-sS", "--max-time", "10", ...format, `http://${ip}/`).catch(String));
        await Bun.sleep(100);
      }
    });
    const drain = ["drain", third().name, "--pod-selector=app=shop"];
    const { code, stdout, stderr } = await first().kubectl([...drain, "--timeout=120s"]);
    expect([code, stdout]).toEqual([0, expect.stringContaining(`node/${third().name} drained`)]);
    // The node had two pods, and the budget allows only one to be unavailable.
    expect(stderr).toContain(
      "(will retry after 5s): Cannot evict pod as it would violate the pod's disruption budget.",
    );
    await kubectl(first(), "rollout", "status", "deployment/shop", "--timeout=60s");
    isFinished = true;
    await Promise.all(clients);
    expect(statuses.length).toBeGreaterThan(30);
    expect(statuses.filter((status) => status !== "200")).toEqual([]);
    await kubectl(first(), "uncordon", third().name);

    // If the budget allows no disruption, the drain reports that and fails at its timeout.
    await kubectl(first(), "patch", "pdb", "shop", "-p", '{"spec":{"maxUnavailable":0}}');
    await kubectl(first(), "wait", budget("0"), "pdb/shop", "--timeout=30s");
    const stuck = [second().name, "--pod-selector=app=shop", "--timeout=2s"];
    for (const run of [() => first().kubectl(["drain", ...stuck]), () => first().wherry("drain", ...stuck)]) {
      const rejected = await run();
      expect([rejected.code, rejected.stderr]).toEqual([
        1,
        expect.stringContaining("Cannot evict pod as it would violate the pod's disruption budget."),
      ]);
    }
    await kubectl(first(), "uncordon", second().name);
    await kubectl(first(), "delete", "deployment,svc,pdb", "shop");
  });

  test("if the leader is killed during writes, no acknowledged write is lost, and writes resume within seconds", async () => {
    const members = JSON.parse((await second().wherry("member", "list", "-o", "json")).stdout);
    const leader: string = members.members.find(({ isLeader }: { isLeader: boolean }) => isLeader).name;
    const victim = hosts.find(({ name }) => name === leader);
    const other = hosts.find(({ name }) => name !== leader);
    if (victim === undefined || other === undefined) throw new Error("expected a leader and a follower");
    const acknowledged: string[] = [];
    let writing = true;
    let longestMs = 0;
    const writer = (async () => {
      for (let number = 0; writing; number++) {
        const from = performance.now();
        const { code } = await other.kubectl(["create", "configmap", `kept-${number}`, "--from-literal=a=b"]);
        if (code === 0) acknowledged.push(`kept-${number}`);
        longestMs = Math.max(longestMs, performance.now() - from);
      }
    })();
    await eventually("some writes", () => acknowledged.length > 5);
    await victim.stopNode("SIGKILL");
    const before = acknowledged.length;
    await eventually("writes after the leader's death", () => acknowledged.length > before + 5);
    writing = false;
    await writer;
    expect(longestMs).toBeLessThan(15_000);
    const stored = new Set(
      (await kubectl(other, "get", "configmaps", "-o", "jsonpath={.items[*].metadata.name}")).split(" "),
    );
    expect(acknowledged.filter((name) => !stored.has(name))).toEqual([]);
    await eventually("the dead server's Node to be NotReady", async () => {
      return new RegExp(`^${leader} +NotReady`, "m").test(await kubectl(other, "get", "nodes"));
    });
    expect((await other.wherry("status")).stdout).toContain("2 of 3 voting members connected");
    await victim.startNode({ flags: [noWatchdog] });
    await eventually("the server to be back", async () =>
      new RegExp(`^${leader} +Ready`, "m").test(await kubectl(victim, "get", "nodes")),
    );
    const names = new Set(
      (await kubectl(victim, "get", "configmaps", "-o", "jsonpath={.items[*].metadata.name}")).split(" "),
    );
    expect(acknowledged.filter((name) => !names.has(name))).toEqual([]);
  });

  test("a running server that is removed exits and leaves its pods running, and can rejoin after an uninstall (slow)", async () => {
    const removed = third();
    const docker = ["-H", `unix://${removed.socket}`, "ps", "--quiet", "--filter", "label=io.kubernetes.pod.name"];
    const { stdout: output } = await first().wherry("member", "remove", removed.name);
    expect(output).toContain(`wherry delete node ${removed.name}`);
    await eventually("the removed server to exit", () => !removed.isRunning);
    expect(removed.nodeLog()).toContain("This server was removed from its cluster");
    expect((await capture("docker", docker)).stdout).not.toBe("");
    expect((await first().wherry("delete", "node", removed.name)).code).toBe(0);
    await kubectl(first(), "rollout", "status", "deployment/web", "--timeout=120s");

    const flags = ["--data-dir", `${removed.directory}/data`, "--docker-host", `unix://${removed.socket}`];
    expect((await removed.wherry("uninstall", "--yes", ...flags)).code).toBe(0);
    expect((await capture("docker", docker)).stdout).toBe("");
    const { stdout: token } = await first().wherry("token", "create");
    await removed.startNode({ flags: [noWatchdog, "--server", "https://192.0.2.11:6443", "--token", token.trim()] });
    await eventually("three voters", async () => {
      return ((await removed.wherry("member", "list")).stdout.match(/voter/g) ?? []).length === 3;
    });
  });

  test("an app with --sync-writes fails over after a power cut, with the write that was confirmed last", async () => {
    const cwd = join(first().directory, "notes");
    mkdirSync(cwd);
    const store =
      "#!/bin/sh\necho $$QUERY_STRING >/data/index.html; printf 'Content-Type: text/plain\\r\\n\\r\\nstored'";
    const start =
      'mkdir -p cgi-bin; printf %s "$$STORE" >cgi-bin/store; chmod +x cgi-bin/*; touch index.html; exec httpd -f';
    const web = {
      ...{ image: "busybox:latest", restart: "always", stop_signal: "SIGKILL", expose: [80], working_dir: "/data" },
      ...{ volumes: ["data:/data"], environment: { STORE: store }, command: ["sh", "-c", start] },
    };
    writeFileSync(join(cwd, "compose.yaml"), JSON.stringify({ services: { web }, volumes: { data: {} } }));
    const flags = "--host notes.home.arpa --tls internal --no-https-redirect --failover --sync-writes";
    await wherry(first(), `deploy ${flags}`, { cwd });
    const { name, node } = await volumeOf(first(), "data");
    const [holder, other] = hosts.toSorted((a, b) => Number(b.name === node) - Number(a.name === node));
    if (holder === undefined || other === undefined) throw new Error("expected three hosts");
    const curl = ["-s", "-m", "40", "--noproxy", "*", "-H", "Host: notes.home.arpa"];
    const request = async (path: string, ...args: string[]) =>
      (await other.client("curl", [...curl, ...args, `http://192.0.2.1${hosts.indexOf(other) + 1}${path}`])).stdout;

    await withReport(other, async () => {
      // If the standby is slow, the write is confirmed without it, and the app then rightly does not fail over.
      let count = 0;
      const writeInSync = async () => {
        expect(await request(`/cgi-bin/store?${++count}`, "-d", "")).toBe("stored");
        const record = replicaRecordOf(JSON.parse(await kubectl(other, "get", "pv", name, "-o", "json")));
        expect(record).toMatchObject({ holder: holder.name, state: "Protected", armed: true, inSync: true });
        return true;
      };
      await eventually("a write that the standby has", writeInSync, 90_000);
      await holder.cutPower();
      const page = () => request("/", "-m", "2", "--fail").then((text) => text || undefined);
      expect(await eventually("the site on another server", page, 150_000)).toBe(`${count}\n`);
    });
  }, 400_000);

  test("a permanently stopped server can be removed, and its Node can be deleted", async () => {
    const lost = hosts.find(({ isRunning }) => !isRunning) ?? third();
    const [one, other] = hosts.filter((host) => host !== lost);
    if (one === undefined || other === undefined) throw new Error("expected three hosts");
    await lost.stopNode("SIGTERM");
    const { stdout, stderr } = await one.wherry("member", "remove", lost.name);
    expect(stdout + stderr).toContain("removed");
    await kubectl(one, "delete", "node", lost.name);
    expect((await one.wherry("member", "list")).stdout).not.toContain(lost.name);
    await kubectl(other, "create", "namespace", "two-are-left");
  });
});
