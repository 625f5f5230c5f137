/**
 * Tests ingress on three servers with an address pool, from a client on their network: a TLS Ingress while pods and
 * Wherry are replaced, source IPs, NetworkPolicies, a node failure, and the errors for invalid input.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { cp, mkdtemp, readdir, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { capture, eventually, must } from "./support/command.ts";
import { DockerInNamespace, TestNetwork } from "./support/docker_in_namespace.ts";
import { laterExecutable, laterVersion } from "./support/later_version.ts";
import { root } from "./support/node_under_test.ts";

setDefaultTimeout(400_000);

const hostname = "shop.example.com";
const client = "192.0.2.50";
const addresses = ["192.0.2.11", "192.0.2.12", "192.0.2.13"];
const poolAddresses = { local: "192.0.2.100", cluster: "192.0.2.101" };
const flags = ["--load-balancer-pool", "192.0.2.100-192.0.2.103"];

let network: TestNetwork;
let workDirectory: string;
const hosts: DockerInNamespace[] = [];
const children: ChildProcess[] = [];

function hostAt(at: number): DockerInNamespace {
  const found = hosts[at];
  if (found === undefined) throw new Error(`there is no host ${at}`);
  return found;
}

async function kubectl(args: readonly string[], input?: object[]): Promise<string> {
  const list = input && JSON.stringify({ apiVersion: "v1", kind: "List", items: input });
  const { code, stdout, stderr } = await hostAt(0).kubectl(["--namespace=shop", ...args], list);
  if (code !== 0) throw new Error(`kubectl ${args.join(" ")} exited with ${code}: ${stderr}${stdout}`);
  return stdout;
}
/** Retries on failure, because on a busy host the servers may be electing a leader. */
const apply = (...objects: object[]) =>
  waitForOutput("", () => kubectl(["apply", "--server-side", "--validate=false", "-f", "-"], objects));
const rolledOut = () => kubectl(["rollout", "status", "daemonset/web", "--watch=false"]);

/** Polls until the output of `read` matches `expected`. On timeout, the error includes the last output. */
function waitForOutput(expected: string | RegExp, read: () => Promise<string>): Promise<string> {
  const check = async () => {
    const output = await read();
    if (typeof expected === "string" ? output.includes(expected) : expected.test(output)) return output;
    await Bun.sleep(250);
    throw new Error(`It was: ${output}`);
  };
  return eventually(String(expected), check, 180_000);
}

/** Returns the response body followed by the status code, which is "000" if there is no response. */
async function curl(...args: string[]): Promise<string> {
  const command = ["curl", "-s", "--noproxy", "*", "--connect-timeout", "2", "-w", " %{http_code}", ...args];
  return (await capture("nsenter", [`--net=/var/run/netns/${network.name}`, ...command])).stdout.trim();
}
const viaIngress = (address: string) =>
  curl("--cacert", join(workDirectory, "shop.crt"), "--resolve", `${hostname}:443:${address}`, `https://${hostname}/`);
const plain = () => curl("-H", `host: ${hostname}`, `http://${addresses[2]}/`);

/** Starts Bun in a network namespace. */
function startBun(namespace: string, ...args: string[]) {
  const child = spawn("nsenter", [`--net=/var/run/netns/${namespace}`, process.execPath, ...args], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  children.push(child);
  return child;
}

/**
 * Runs `change` while clients send requests to every node, and returns their output lines. Every client gets responses
 * both before and after the change.
 */
async function underLoad(change: () => Promise<unknown>): Promise<string[]> {
  const program = join(import.meta.dirname, "programs", "steady_clients.ts");
  const clients = startBun(network.name, program, join(workDirectory, "shop.crt"), hostname, ...addresses);
  const lines: string[] = [];
  createInterface({ input: clients.stdout }).on("line", (line) => lines.push(line));
  const waitForAllClients = () => {
    const from = lines.length;
    const linesByClient = () => Map.groupBy(lines.slice(from), (line) => line.split(" ", 2).join());
    const isEnough = () =>
      [...linesByClient().values()].filter((clientLines) => clientLines.length >= 10).length === 3 * addresses.length;
    return eventually("responses to every client", isEnough, 120_000);
  };
  try {
    await waitForAllClients();
    await change();
    await waitForAllClients();
  } finally {
    clients.kill();
  }
  console.log(`${lines.length} requests`);
  return lines;
}
const failed = (lines: readonly string[]) => lines.filter((line) => line.split(" ")[2] !== "200");

const labels = { app: "web" };
/** A DaemonSet whose pods respond with their revision, the source IP and the X-Forwarded-For header. */
function web(revision: string): object {
  const server = `server { listen 80; return 200 "${revision} from $remote_addr for $http_x_forwarded_for"; }`;
  const settings = `daemon off; user root; pid /run/nginx.pid; events {} http { access_log off; ${server} }`;
  const container = {
    name: "nginx",
    image: "nginx:1.27",
    command: ["/usr/sbin/nginx", "-e", "/dev/stderr", "-c", "/settings/nginx.conf"],
    readinessProbe: { httpGet: { port: 80 }, periodSeconds: 1, timeoutSeconds: 10 },
    // Gives the other nodes time to remove the endpoint.
    lifecycle: { preStop: { sleep: { seconds: 3 } } },
    volumeMounts: [{ name: "settings", mountPath: "/settings" }],
  };
  const items = [{ path: "nginx.conf", fieldRef: { fieldPath: "metadata.annotations['settings']" } }];
  return {
    apiVersion: "apps/v1",
    kind: "DaemonSet",
    metadata: { name: "web" },
    spec: {
      selector: { matchLabels: labels },
      updateStrategy: { rollingUpdate: { maxSurge: 2, maxUnavailable: 0 } },
      template: {
        metadata: { labels, annotations: { settings } },
        spec: { containers: [container], volumes: [{ name: "settings", downwardAPI: { items } }] },
      },
    },
  };
}

const service = (name: string, spec: object = {}) => ({
  apiVersion: "v1",
  kind: "Service",
  metadata: { name },
  spec: { selector: labels, ports: [{ port: 8080, targetPort: 80 }], ...spec },
});

function ingress(name: string, forHost: string, secretName?: string): object {
  const paths = [{ path: "/", pathType: "Prefix", backend: { service: { name: "web", port: { number: 8080 } } } }];
  return {
    apiVersion: "networking.k8s.io/v1",
    kind: "Ingress",
    metadata: { name },
    spec: { rules: [{ host: forHost, http: { paths } }], tls: secretName ? [{ hosts: [forHost], secretName }] : [] },
  };
}

async function secret(name: string, certificate: string, key: string): Promise<object> {
  const read = (file: string) => readFile(join(workDirectory, file), "utf8");
  const stringData = { "tls.crt": await read(certificate), "tls.key": await read(key) };
  return { apiVersion: "v1", kind: "Secret", metadata: { name }, type: "kubernetes.io/tls", stringData };
}

const policy = (...from: object[]) => ({
  apiVersion: "networking.k8s.io/v1",
  kind: "NetworkPolicy",
  metadata: { name: "closed" },
  spec: { podSelector: {}, ingress: from.length === 0 ? [] : [{ from }] },
});

const eventsOf = (name: string) => () => kubectl(["get", "events", `--field-selector=involvedObject.name=${name}`]);
const fromGuest = () => guestGets("http://web.shop:8080/");
const guestGets = async (url: string) => {
  const wget = [
    "sh",
    "-c",
    `timeout 3 wget -q -O- --header "Host: ${hostname}" ${url}; [ $? != 143 ] || echo timed out`,
  ];
  const { stdout, stderr } = await hostAt(0).kubectl(["exec", "guest", "--", ...wget]);
  return stdout + stderr;
};
const proxyPid = async ({ directory }: DockerInNamespace) =>
  Number.parseInt(await readFile(join(directory, "data/proxy/proxy.pid"), "utf8"), 10);
const isRunning = async (pid: number) =>
  /^State:\s+[^Z\s]/m.test(await readFile(`/proc/${pid}/status`, "utf8").catch(() => ""));

async function start(host: DockerInNamespace, extra: readonly string[] = [], program?: readonly string[]) {
  await host.startNode({ flags: [...flags, ...extra], withoutReady: true, ...(program ? { program } : {}) });
  await waitForOutput(/^ok$/, async () => (await host.kubectl(["get", "--raw", "/readyz"])).stdout);
}

let portOccupant: ChildProcess;

beforeAll(async () => {
  workDirectory = await mkdtemp(join(tmpdir(), "wherry-way-in-"));
  for (const name of ["shop", "other"]) {
    const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", `${name}.key`];
    const subject = ["-subj", `/CN=${name}`, "-addext", `subjectAltName=DNS:${name}.example.com`];
    await must("openssl", ["req", "-x509", ...key, ...subject, "-out", `${name}.crt`], { cwd: workDirectory });
  }
  network = await TestNetwork.create("wherry-way");
  await network.inside("ip", "address", "add", `${client}/24`, "dev", "wharf0");
  for (const [at, address] of addresses.entries())
    hosts.push(await DockerInNamespace.create(`wherry-way${at + 1}`, { address, network }));
  await Promise.all(hosts.map((host) => host.startDocker()));
  for (const host of hosts) for (const image of ["nginx:1.27", "busybox:1.36"]) await host.importImage(image);
  const serve = `Bun.serve({ hostname: "0.0.0.0", port: 80, fetch: () => new Response("the machine's own") })`;
  portOccupant = startBun(hostAt(2).name, "-e", serve);
  await waitForOutput("the machine's own", () => curl(`http://${addresses[2]}/`));

  await start(hostAt(0));
  const token = (await waitForOutput("w1.", async () => (await hostAt(0).wherry("token", "create")).stdout)).trim();
  for (const at of [1, 2]) await start(hostAt(at), ["--server", `https://${addresses[0]}:6443`, "--token", token]);
  await waitForOutput("tolerates the loss of 1 more", async () => (await hostAt(0).wherry("member", "list")).stdout);
  await apply({ apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } });
  await apply(
    web("one"),
    service("web"),
    service("local", { type: "LoadBalancer", loadBalancerIP: poolAddresses.local, externalTrafficPolicy: "Local" }),
    service("cluster", { type: "LoadBalancer", loadBalancerIP: poolAddresses.cluster }),
    await secret("shop", "shop.crt", "shop.key"),
    ingress("shop", hostname, "shop"),
  );
  const guest = ["--image=busybox:1.36", `--overrides={"spec":{"nodeName":"${hostAt(0).name}"}}`];
  await kubectl(["run", "guest", "--namespace=default", ...guest, "--", "sleep", "3600"]);
  await waitForOutput("3", () => kubectl(["get", "daemonset/web", "-o=jsonpath={.status.numberReady}"]));
  for (const address of addresses) await waitForOutput(/ 200$/, () => viaIngress(address));
}, 900_000);

afterAll(async () => {
  for (const child of children) child.kill("SIGKILL");
  await Promise.all(hosts.map((host) => host.destroy()));
  await network?.destroy();
  if (workDirectory) await rm(workDirectory, { recursive: true, force: true });
}, 400_000);

describe("ingress and load balancers", () => {
  test("the source IP is preserved through a load balancer, an Ingress and a ClusterIP", async () => {
    await waitForOutput(`one from ${client} for`, () => curl(`http://${poolAddresses.local}:8080/`));
    for (const address of addresses) expect(await viaIngress(address)).toEndWith(`for ${client} 200`);
    const podAddress = () => kubectl(["get", "pod/guest", "--namespace=default", "-o=jsonpath={.status.podIP}"]);
    const guest = await waitForOutput("10.42.", podAddress);
    for (let times = 0; times < 6; times++)
      expect(await waitForOutput("one from", fromGuest)).toStartWith(`one from ${guest} for`);
  });

  test("a Service with retry-refused is forwarded by the userspace proxy's worker thread", async () => {
    const ports = [{ port: 8080, targetPort: 80, nodePort: 30808 }];
    const metadata = { name: "retried", annotations: { "wherry.io/retry-refused": "true" } };
    await apply({ ...service("retried", { type: "NodePort", ports }), metadata });
    for (const address of addresses) await waitForOutput(/^one from .* 200$/, () => curl(`http://${address}:30808/`));
    const tasks = `/proc/${await proxyPid(hostAt(0))}/task`;
    const names = await Promise.all(
      (await readdir(tasks)).map((id) => readFile(`${tasks}/${id}/comm`, "utf8").catch(() => "")),
    );
    expect(names).toContain("Worker\n");
    await waitForOutput("deleted", () => kubectl(["delete", "service/retried"]));
  });

  test("invalid input is reported with a fix, and does not affect other traffic", async () => {
    const lines = await underLoad(async () => {
      await apply(
        // Conflicts with the Ingress "shop". The older Ingress wins, and the name breaks a tie.
        ingress("twin", hostname),
        await secret("misfit", "other.crt", "shop.key"),
        ingress("misfit", "other.example.com", "misfit"),
        ingress("bare", "bare.example.com", "absent"),
        service("far", { type: "LoadBalancer", loadBalancerIP: "198.51.100.1" }),
      );
      await waitForOutput(
        `${hostname}, path /: the older Ingress shop/shop has it. Remove it from one of the two`,
        eventsOf("twin"),
      );
      await waitForOutput(
        `Secret "misfit" has a tls.key that does not match the first certificate in tls.crt`,
        eventsOf("misfit"),
      );
      await waitForOutput(
        `Secret "absent" does not exist: create it with "kubectl create secret tls"`,
        eventsOf("bare"),
      );
      const outside = "198.51.100.1 is not in the pool 192.0.2.100-192.0.2.103: request an address from the pool";
      await waitForOutput(outside, eventsOf("far"));
      await waitForOutput(outside, () =>
        kubectl(["get", "service/far", "-o=jsonpath={.status.conditions[*].message}"]),
      );
      const taken = new RegExp(`port 80 .*${portOccupant.pid}.*: stop that process, or start this node with --disable`);
      await waitForOutput(taken, eventsOf("shop"));
      await waitForOutput(taken, async () => (await hostAt(0).wherry("status")).stdout);
    });
    expect(failed(lines)).toEqual([]);
    expect(await plain()).toBe("the machine's own 200");
    portOccupant.kill();
    // Shorten the time for which the port stays reserved. A later test checks that the proxy takes it.
    await once(portOccupant, "exit");
    await kubectl(["annotate", "--overwrite", `node/${hostAt(2).name}`, "wherry.io/taken-ports="]);
  });

  test("no request fails in a rolling update", async () => {
    const lines = await underLoad(async () => {
      await apply(web("two"));
      await waitForOutput("successfully rolled out", rolledOut);
      await waitForOutput(/^(two ){3}$/, async () => {
        const pods = await kubectl(["get", "pods", "-o=jsonpath={.items[*].metadata.annotations.settings}"]);
        return (pods.match(/(one|two) (?=from)/g) ?? []).join("");
      });
    });
    expect(failed(lines)).toEqual([]);
    expect([lines[0], lines.at(-1)]).toEqual([expect.stringContaining(" one "), expect.stringContaining(" two ")]);
  });

  test("no request fails while each server restarts after SIGTERM or SIGKILL", async () => {
    const before = await Promise.all(hosts.map(proxyPid));
    const lines = await underLoad(async () => {
      for (const host of hosts) {
        await host.stopNode(host === hostAt(1) ? "SIGKILL" : "SIGTERM");
        await start(host);
      }
    });
    expect(failed(lines)).toEqual([]);
    expect(await Promise.all(hosts.map(proxyPid))).toEqual(before);
  });

  test("a NetworkPolicy blocks pods, external clients and Ingress traffic, except from the sources that it allows", async () => {
    await apply(policy());
    await waitForOutput("timed out", fromGuest);
    for (const address of addresses) await waitForOutput(/ 403$/, () => viaIngress(address));
    for (const address of Object.values(poolAddresses))
      await waitForOutput(/^000$/, () => curl(`http://${address}:8080/`));

    await apply(policy({ ipBlock: { cidr: "192.0.2.32/27" } }));
    for (const address of addresses) await waitForOutput(/ 200$/, () => viaIngress(address));
    for (const address of Object.values(poolAddresses))
      await waitForOutput(/ 200$/, () => curl(`http://${address}:8080/`));
    expect(await fromGuest()).toContain("timed out");
    // The policy never blocked the kubelets' probes.
    expect(await kubectl(["get", "daemonset/web", "-o=jsonpath={.status.numberReady}"])).toBe("3");

    await kubectl(["delete", "networkpolicy/closed"]);
    await waitForOutput("two from", fromGuest);
  });

  test("the Ingress lists every node, and a pod with egress only to ingress-nginx can reach it on each", async () => {
    const listed = () => kubectl(["get", "ingress/shop", "-o=jsonpath={.status.loadBalancer.ingress[*].ip}"]);
    await waitForOutput(addresses.join(" "), listed);
    await waitForOutput(`for ${client} 200`, plain);
    const to = [{ namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": "ingress-nginx" } } }];
    const spec = { podSelector: {}, policyTypes: ["Egress"], egress: [{ to }] };
    await kubectl(["create", "--namespace=default", "--validate=false", "-f", "-"], [{ ...policy(), spec }]);
    await waitForOutput("timed out", () => guestGets(`http://${poolAddresses.cluster}:8080/`));
    for (const address of addresses) await waitForOutput("two from", () => guestGets(`http://${address}/`));
    await kubectl(["delete", "--namespace=default", "networkpolicy/closed"]);
  });

  test("no request fails during an upgrade that replaces each proxy process", async () => {
    // The first host runs a copy of the sources with the later version. The others run its build, which starts faster.
    const later = join(workDirectory, "later");
    for (const name of ["src", "package.json", "tsconfig.json"])
      await cp(join(root, name), join(later, name), { recursive: true });
    await symlink(join(root, "node_modules"), join(later, "node_modules"));
    await writeFile(join(later, "src/server/version.ts"), `export const version = "${laterVersion}";\n`);
    const built = await laterExecutable();
    const before = await Promise.all(hosts.map(proxyPid));
    const lines = await underLoad(async () => {
      for (const host of hosts) {
        await host.stopNode("SIGTERM");
        await start(host, [], host === hostAt(0) ? [process.execPath, join(later, "src/main.ts")] : [built]);
      }
      for (const pid of before) await eventually(`proxy ${pid} to exit`, async () => !(await isRunning(pid)), 180_000);
    });
    expect(failed(lines)).toEqual([]);
  });

  test("if the node that holds a load balancer address fails, another takes over and routes to the remaining pods", async () => {
    const hasAddress = async (host: DockerInNamespace) =>
      (await host.inside("ip", "address")).includes(`${poolAddresses.cluster}/`);
    const holder = await eventually("one node with the address", async () => {
      const holding = await Promise.all(hosts.map(hasAddress));
      return holding.filter(Boolean).length === 1 && hostAt(holding.indexOf(true));
    });
    await network.setLink(holder.name, "down");
    for (const address of Object.values(poolAddresses)) {
      const respondsConsistently = async () => {
        for (let times = 0; times < 20; times++)
          if (!(await curl(`http://${address}:8080/`)).endsWith(" 200")) return false;
        return true;
      };
      await eventually(`twenty consecutive responses from ${address}`, respondsConsistently, 180_000);
    }
    await network.setLink(holder.name, "up");
  });
});
