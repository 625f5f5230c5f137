/**
 * One server and four agents, each with its own network namespace and Docker daemon. The last agent is behind a router
 * that masquerades it, so no other node can connect to it.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync } from "node:fs";
import { mkdir, readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { eventually, must } from "./support/command.ts";
import { DockerInNamespace, TestNetwork } from "./support/docker_in_namespace.ts";

setDefaultTimeout(180_000);

const serverUrl = "https://192.0.2.11:6443";
let office: TestNetwork;
let home: TestNetwork;
let server: DockerInNamespace;
const agents: DockerInNamespace[] = [];
let natAgent: DockerInNamespace;
let directAgent: DockerInNamespace;

async function kubectl(args: string, input?: unknown): Promise<string> {
  const text = input === undefined || typeof input === "string" ? input : JSON.stringify(input);
  const { code, stdout, stderr } = await server.kubectl(args.split(" "), text);
  if (code !== 0) throw new Error(`kubectl ${args} exited with ${code}: ${stderr}${stdout}`);
  return stdout;
}

async function wherry(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await server.wherry(...args);
  if (code !== 0) throw new Error(`wherry ${args.join(" ")} exited with ${code}: ${stderr}${stdout}`);
  return stdout;
}

const dataDir = (host: DockerInNamespace) => join(host.directory, "data");
const curl = (host: DockerInNamespace, ...args: string[]) => host.inside("curl", "-sS", "--max-time", "3", ...args);

/** The status of a request with an agent's certificate. */
function statusAs(agent: DockerInNamespace, path: string): Promise<string> {
  const pki = join(dataDir(agent), "pki");
  const tls = ["--cacert", `${pki}/ca.crt`, "--cert", `${pki}/node.crt`, "--key", `${pki}/node.key`];
  return curl(agent, ...tls, "-o", "/dev/null", "-w", "%{http_code}", serverUrl + path);
}

/** A pod that serves its own name over HTTP, and keeps /data in a local volume. */
function podOn({ name: node }: DockerInNamespace, name: string): object[] {
  const script = `echo ${name} >/tmp/index.html; echo started; exec httpd -f -p 8080 -h /tmp`;
  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "10Mi" } } };
  const container = {
    name: "web",
    image: "busybox:latest",
    imagePullPolicy: "IfNotPresent",
    command: ["sh", "-c", script],
  };
  const spec = {
    nodeSelector: { "kubernetes.io/hostname": node },
    terminationGracePeriodSeconds: 0,
    containers: [{ ...container, volumeMounts: [{ name: "data", mountPath: "/data" }] }],
    volumes: [{ name: "data", persistentVolumeClaim: { claimName: name } }],
  };
  return [
    { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name }, spec: claim },
    { apiVersion: "v1", kind: "Pod", metadata: { name, labels: { app: name } }, spec },
  ];
}

beforeAll(async () => {
  office = await TestNetwork.create("wherry-office");
  home = await TestNetwork.create("wherry-home");
  await home.inside("ip", "link", "add", "wan0", "type", "veth", "peer", "name", "router", "netns", office.name);
  await office.inside("ip", "link", "set", "router", "master", "wharf0", "up");
  await home.inside("ip", "address", "add", "192.0.2.50/24", "dev", "wan0");
  await home.inside("ip", "address", "add", "198.51.100.1/24", "dev", "wharf0");
  await home.inside("ip", "link", "set", "wan0", "up");
  await home.inside("sysctl", "-qw", "net.ipv4.ip_forward=1");
  await home.inside(
    "nft",
    "table ip nat { chain out { type nat hook postrouting priority 100; oifname wan0 masquerade; }; }",
  );

  server = await DockerInNamespace.create("wherry-s1", { address: "192.0.2.11", network: office });
  for (const number of [1, 2, 3])
    agents.push(
      await DockerInNamespace.create(`wherry-a${number}`, { address: `192.0.2.2${number}`, network: office }),
    );
  natAgent = await DockerInNamespace.create("wherry-a4", {
    address: "198.51.100.24",
    gateway: "198.51.100.1",
    network: home,
  });
  agents.push(natAgent);
  directAgent = agents[0] ?? natAgent;
  await Promise.all([server, ...agents].map((host) => host.startDocker()));
  // The agents pull this image from the server.
  await server.importImage("busybox:latest");
  await server.startNode();
}, 400_000);

afterAll(async () => {
  await Promise.all([server, ...agents].map((host) => host?.destroy()));
  await office?.destroy();
  await home?.destroy();
}, 240_000);

describe("one server and four agents", () => {
  test("agents join with a token of their role, and receive none of the cluster's keys", async () => {
    const witness = (await wherry("token", "create", "--role", "witness")).trim();
    const rejected = await directAgent.wherry(
      "up",
      "--agent",
      "--data-dir",
      dataDir(directAgent),
      "--server",
      serverUrl,
      "--token",
      witness,
    );
    expect([rejected.code, rejected.stderr]).toEqual([1, expect.stringContaining("for the role witness, not agent")]);

    const token = (await wherry("token", "create", "--role", "agent")).trim();
    const flags = ["--agent", "--server", serverUrl, "--token", token];
    await Promise.all(
      agents.map((agent) =>
        agent.startNode({ flags: agent === natAgent ? [...flags, "--disable", "ingress"] : flags }),
      ),
    );
    await wherry("token", "revoke", token);
    expect(await wherry("token", "list")).toMatch(/^ID .*\n\w{6} +witness [^\n]*\n$/);
    expect((await wherry("member", "list")).match(/ agent +connected/g)).toHaveLength(4);
    expect(await wherry("status")).toMatch(/Agents: +4 of 4 connected/);
    expect((await readdir(join(dataDir(natAgent), "pki"))).sort()).toEqual(["ca.crt", "node.crt", "node.key"]);
  });

  test("logs, exec, port-forward, metrics and images work for an agent behind NAT", async () => {
    const items = [...podOn(natAgent, "far"), ...podOn(directAgent, "near")];
    await kubectl("apply -f -", { apiVersion: "v1", kind: "List", items });
    await kubectl("wait --for=condition=Ready pod/far pod/near --timeout=120s");
    expect(await kubectl("logs far")).toBe("started\n");
    const megabytes = "x".repeat(3_000_000);
    expect((await kubectl("exec -i far -- cat", megabytes)) === megabytes).toBe(true);
    expect((await server.kubectl(["exec", "far", "--", "sh", "-c", "exit 7"])).code).toBe(7);
    expect(await kubectl(`get --raw /api/v1/nodes/${natAgent.name}/proxy/metrics/resource`)).toContain(
      "node_memory_working_set_bytes",
    );
    const forward = server.startKubectl("port-forward", "pod/far", "18080:8080");
    try {
      await eventually("the forwarded port", async () => (await curl(server, "http://127.0.0.1:18080/")) === "far\n");
    } finally {
      forward.kill();
    }
  });

  test("an agent serves Services, DNS and Ingresses, and can read only the Secrets that they need", async () => {
    const [key, cert] = [join(server.directory, "tls.key"), join(server.directory, "tls.crt")];
    const subject = ["-subj", "/CN=shop.test", "-addext", "subjectAltName=DNS:shop.test"];
    await must("openssl", ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-out", cert, ...subject]);
    await kubectl(`create secret tls shop --key ${key} --cert ${cert}`);
    await kubectl("create secret generic private --from-literal=a=b");
    await kubectl("expose pod near --port=80 --target-port=8080");
    await kubectl("create ingress shop --rule=shop.test/*=near:80,tls=shop");
    // The leader writes this Secret during an ACME order. The cluster's network reaches no CA.
    await kubectl("create ingress acme --rule=acme.test/*=near:80 --annotation=wherry.io/tls=auto");
    await kubectl("-n kube-system create secret generic wherry-acme-challenges --from-literal=acme.test_token=proof");
    const via = (port: number) => ["--resolve", `${port === 80 ? "acme" : "shop"}.test:${port}:192.0.2.22`];
    await eventually(
      "the Ingress",
      async () => (await curl(server, ...via(443), "--cacert", cert, "https://shop.test/")) === "near\n",
    );
    const challenge = "http://acme.test/.well-known/acme-challenge/token";
    await eventually("the challenge", async () => (await curl(server, ...via(80), challenge)) === "proof");
    expect(await kubectl("exec near -- wget -qO- http://near.default.svc.cluster.local/")).toBe("near\n");

    const secrets = "/api/v1/namespaces/default/secrets";
    const statuses = [
      statusAs(directAgent, `${secrets}/shop`),
      statusAs(directAgent, `${secrets}/private`),
      statusAs(natAgent, `${secrets}/shop`),
    ];
    expect(await Promise.all(statuses)).toEqual(["200", "403", "403"]);
  });

  test("a volume on an agent behind NAT is backed up, restored and moved (needs restic)", async () => {
    const [backups, passphrase] = [join(server.directory, "backups"), join(server.directory, "passphrase")];
    await mkdir(backups);
    await writeFile(passphrase, "correct horse battery staple\n");
    await kubectl("exec -i far -- tee /data/orders", "42 orders\n");
    await wherry("backup", "now", "--to", backups, "--passphrase-file", passphrase);
    await kubectl("exec far -- rm /data/orders");
    await wherry("restore", backups, "-n", "default", "--volume", "far", "--in-place", "--passphrase-file", passphrase);
    await kubectl("wait --for=condition=Ready pod/far --timeout=60s");
    expect(await kubectl("exec far -- cat /data/orders")).toBe("42 orders\n");

    await kubectl("exec -i near -- tee /data/orders", "7 orders\n");
    await kubectl("delete pod near");
    await wherry("volume", "move", "near", "--to", natAgent.name);
    const path = await kubectl(
      `get pv ${await kubectl("get pvc near -o jsonpath={.spec.volumeName}")} -o jsonpath={.spec.local.path}`,
    );
    expect([path.startsWith(dataDir(natAgent)), await readFile(join(path, "orders"), "utf8")]).toEqual([
      true,
      "7 orders\n",
    ]);
    await kubectl("delete pvc near");
    // The move has left a copy in the first agent's trash too.
    await eventually("the trash", () => !existsSync(path));
    const ambiguous = await server.wherry("undelete", "pvc", "near");
    await wherry("undelete", "pvc", "near", "--id", /--id (\w+) +deleted/.exec(ambiguous.stderr)?.[1] ?? "");
    expect(await readFile(join(path, "orders"), "utf8")).toBe("7 orders\n");
  });

  test("an agent that restarts while it is cut off keeps its pod, and restarts the container after a crash", async () => {
    const docker = (...args: string[]) => must("docker", ["-H", `unix://${natAgent.socket}`, ...args]);
    const running = async () => (await docker("ps", "-q", "--filter", "label=io.kubernetes.container.name=web")).trim();
    const before = await running();
    await office.setLink("router", "down");
    await natAgent.stopNode("SIGKILL");
    await natAgent.startNode({ flags: ["--agent", "--disable", "ingress"], withoutReady: true });
    await docker("kill", before);
    await eventually("the restart", async () => ![before, ""].includes(await running()), 60_000).catch((cause) => {
      throw new Error(`no restart; the agent logged:\n${natAgent.nodeLog().slice(-4000)}`, { cause });
    });
    await office.setLink("router", "up");
    await kubectl("wait --for=jsonpath={.status.containerStatuses[0].restartCount}=1 pod/far --timeout=60s");
  });

  test("on an agent, status describes the agent, and its data directory cannot start a server", async () => {
    const { code, stdout } = await directAgent.wherry("status");
    expect([code, stdout]).toEqual([
      0,
      expect.stringMatching(/agent.*\nNode wherry-a1: +Ready\nServer .* reachable\n/),
    ]);
    expect((await directAgent.wherry("get", "pods")).stderr).toContain("this host is an agent");
    const idle = agents[2] ?? directAgent;
    await idle.stopNode("SIGTERM");
    const wrong = await idle.wherry("up", "--data-dir", dataDir(idle));
    expect([wrong.code, wrong.stderr]).toEqual([2, expect.stringContaining("belongs to an agent")]);
  });

  test("a removed agent's certificate stops working, and the agent exits", async () => {
    expect(await statusAs(directAgent, "/api/v1/services")).toBe("200");
    await wherry("member", "remove", directAgent.name);
    expect(await statusAs(directAgent, "/api/v1/services")).toBe("401");
    await eventually("the agent's exit", () => !directAgent.isRunning);
    expect(directAgent.nodeLog()).toContain("This agent was removed from its cluster");
  });
});
