/**
 * Tests ingress on three servers with an address pool, from a client on their network: a TLS Ingress while pods and
 * Wherry are replaced, source IPs, NetworkPolicies, a node failure, and the errors for invalid input.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { cp, mkdtemp, readdir, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { capture, eventually, must } from "./support/command.ts";
import { DockerInNamespace, TestNetwork } from "./support/docker_in_namespace.ts";
import { root } from "./support/node_under_test.ts";

setDefaultTimeout(400_000);

const host = "shop.example.com";
const client = "192.0.2.50";
const addresses = ["192.0.2.11", "192.0.2.12", "192.0.2.13"];
const pooled = { local: "192.0.2.100", cluster: "192.0.2.101" };
const flags = ["--load-balancer-pool", "192.0.2.100-192.0.2.103"];

let network: TestNetwork;
let folder: string;
const machines: DockerInNamespace[] = [];
const children: ChildProcess[] = [];

function machine(at: number): DockerInNamespace {
  const found = machines[at];
  if (found === undefined) throw new Error(`machine ${at} is not there`);
  return found;
}

async function kubectl(args: readonly string[], input?: object[]): Promise<string> {
  const list = input && JSON.stringify({ apiVersion: "v1", kind: "List", items: input });
  const { code, stdout, stderr } = await machine(0).kubectl(["--namespace=shop", ...args], list);
  if (code !== 0) throw new Error(`kubectl ${args.join(" ")} ended with ${code}: ${stderr}${stdout}`);
  return stdout;
}
/** Retries on failure, because on a busy host the servers may be electing a leader. */
const apply = (...objects: object[]) =>
  comes("", () => kubectl(["apply", "--server-side", "--validate=false", "-f", "-"], objects));
const rolledOut = () => kubectl(["rollout", "status", "daemonset/web", "--watch=false"]);

/** Polls until the output of `read` matches `expected`. On timeout, the error includes the last output. */
function comes(wanted: string | RegExp, ask: () => Promise<string>): Promise<string> {
  const check = async () => {
    const said = await ask();
    if (typeof wanted === "string" ? said.includes(wanted) : wanted.test(said)) return said;
    await Bun.sleep(250);
    throw new Error(`It was: ${said}`);
  };
  return eventually(String(wanted), check, 180_000);
}

/** Returns the response body followed by the status code, which is "000" if there is no response. */
async function curl(...args: string[]): Promise<string> {
  const command = ["curl", "-s", "--noproxy", "*", "--connect-timeout", "2", "-w", " %{http_code}", ...args];
  return (await capture("nsenter", [`--net=/var/run/netns/${network.name}`, ...command])).stdout.trim();
}
const byIngress = (address: string) =>
  curl("--cacert", join(folder, "shop.crt"), "--resolve", `${host}:443:${address}`, `https://${host}/`);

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
  const clients = startBun(network.name, program, join(folder, "shop.crt"), host, ...addresses);
  const lines: string[] = [];
  createInterface({ input: clients.stdout }).on("line", (line) => lines.push(line));
  const allHeard = () => {
    const from = lines.length;
    const heard = () => Map.groupBy(lines.slice(from), (line) => line.split(" ", 2).join());
    const isEnough = () => [...heard().values()].filter((own) => own.length >= 10).length === 3 * addresses.length;
    return eventually("answers to every client", isEnough, 120_000);
  };
  try {
    await allHeard();
    await change();
    await allHeard();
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
  const read = (file: string) => readFile(join(folder, file), "utf8");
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
  const wget = ["sh", "-c", `timeout 3 wget -q -O- --header "Host: ${host}" ${url}; [ $? != 143 ] || echo timed out`];
  const { stdout, stderr } = await machine(0).kubectl(["exec", "guest", "--", ...wget]);
  return stdout + stderr;
};
const proxyPid = async ({ directory }: DockerInNamespace) =>
  Number.parseInt(await readFile(join(directory, "data/proxy/proxy.pid"), "utf8"), 10);
const isRunning = async (pid: number) =>
  /^State:\s+[^Z\s]/m.test(await readFile(`/proc/${pid}/status`, "utf8").catch(() => ""));

async function start(one: DockerInNamespace, more: readonly string[] = [], program?: readonly string[]) {
  await one.startNode({ flags: [...flags, ...more], withoutReady: true, ...(program ? { program } : {}) });
  await comes(/^ok$/, async () => (await one.kubectl(["get", "--raw", "/readyz"])).stdout);
}

let squatter: ChildProcess;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "wherry-way-in-"));
  for (const name of ["shop", "other"]) {
    const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", `${name}.key`];
    const subject = ["-subj", `/CN=${name}`, "-addext", `subjectAltName=DNS:${name}.example.com`];
    await must("openssl", ["req", "-x509", ...key, ...subject, "-out", `${name}.crt`], { cwd: folder });
  }
  network = await TestNetwork.create("wherry-way");
  await network.inside("ip", "address", "add", `${client}/24`, "dev", "wharf0");
  for (const [at, address] of addresses.entries())
    machines.push(await DockerInNamespace.create(`wherry-way${at + 1}`, { address, network }));
  await Promise.all(machines.map((one) => one.startDocker()));
  for (const one of machines) for (const image of ["nginx:1.27", "busybox:1.36"]) await one.importImage(image);
  const serve = `Bun.serve({ hostname: "0.0.0.0", port: 80, fetch: () => new Response("the machine's own") })`;
  squatter = startBun(machine(2).name, "-e", serve);
  await comes("the machine's own", () => curl(`http://${addresses[2]}/`));

  await start(machine(0));
  const token = (await comes("w1.", async () => (await machine(0).wherry("token", "create")).stdout)).trim();
  for (const at of [1, 2]) await start(machine(at), ["--server", `https://${addresses[0]}:6443`, "--token", token]);
  await comes("tolerates the loss of 1 more", async () => (await machine(0).wherry("member", "list")).stdout);
  await apply({ apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } });
  await apply(
    web("one"),
    service("web"),
    service("local", { type: "LoadBalancer", loadBalancerIP: pooled.local, externalTrafficPolicy: "Local" }),
    service("cluster", { type: "LoadBalancer", loadBalancerIP: pooled.cluster }),
    await secret("shop", "shop.crt", "shop.key"),
    ingress("shop", host, "shop"),
  );
  const guest = ["--image=busybox:1.36", `--overrides={"spec":{"nodeName":"${machine(0).name}"}}`];
  await kubectl(["run", "guest", "--namespace=default", ...guest, "--", "sleep", "3600"]);
  await comes("3", () => kubectl(["get", "daemonset/web", "-o=jsonpath={.status.numberReady}"]));
  for (const address of addresses) await comes(/ 200$/, () => byIngress(address));
}, 900_000);

afterAll(async () => {
  for (const child of children) child.kill("SIGKILL");
  await Promise.all(machines.map((one) => one.destroy()));
  await network?.destroy();
  if (folder) await rm(folder, { recursive: true, force: true });
}, 400_000);

describe("the way in", () => {
  test("a pod reads its caller's address: of a client at a load balancer and behind an Ingress, of a pod at a Service", async () => {
    await comes(`one from ${client} for`, () => curl(`http://${pooled.local}:8080/`));
    for (const address of addresses) expect(await byIngress(address)).toEndWith(`for ${client} 200`);
    const podAddress = () => kubectl(["get", "pod/guest", "--namespace=default", "-o=jsonpath={.status.podIP}"]);
    const guest = await comes("10.42.", podAddress);
    for (let times = 0; times < 6; times++)
      expect(await comes("one from", fromGuest)).toStartWith(`one from ${guest} for`);
  });

  test("a Service that asks for user space is carried by the proxy's thread", async () => {
    const ports = [{ port: 8080, targetPort: 80, nodePort: 30808 }];
    const metadata = { name: "retried", annotations: { "wherry.io/retry-refused": "true" } };
    await apply({ ...service("retried", { type: "NodePort", ports }), metadata });
    for (const address of addresses) await comes(/^one from .* 200$/, () => curl(`http://${address}:30808/`));
    const tasks = `/proc/${await proxyPid(machine(0))}/task`;
    const names = await Promise.all(
      (await readdir(tasks)).map((id) => readFile(`${tasks}/${id}/comm`, "utf8").catch(() => "")),
    );
    expect(names).toContain("Worker\n");
    await comes("deleted", () => kubectl(["delete", "service/retried"]));
  });

  test("bad input is told with what to do, and disturbs nothing else", async () => {
    const lines = await underLoad(async () => {
      await apply(
        // Conflicts with the Ingress "shop". The older Ingress wins, and the name breaks a tie.
        ingress("twin", host),
        await secret("misfit", "other.crt", "shop.key"),
        ingress("misfit", "other.example.com", "misfit"),
        ingress("bare", "bare.example.com", "absent"),
        service("far", { type: "LoadBalancer", loadBalancerIP: "198.51.100.1" }),
      );
      await comes(
        `${host}, path /: the older Ingress shop/shop has it. Remove it from one of the two`,
        eventsOf("twin"),
      );
      await comes(
        `Secret "misfit" has a tls.key that does not match the first certificate in tls.crt`,
        eventsOf("misfit"),
      );
      await comes(`Secret "absent" does not exist: create it with "kubectl create secret tls"`, eventsOf("bare"));
      const outside = "198.51.100.1 is not in the pool 192.0.2.100-192.0.2.103: request an address from the pool";
      await comes(outside, eventsOf("far"));
      await comes(outside, () => kubectl(["get", "service/far", "-o=jsonpath={.status.conditions[*].message}"]));
      const taken = new RegExp(`port 80 .*${squatter.pid}.*: stop that process, or start this node with --disable`);
      await comes(taken, eventsOf("shop"));
      await comes(taken, async () => (await machine(0).wherry("status")).stdout);
    });
    expect(failed(lines)).toEqual([]);
    const plain = () => curl("-H", `host: ${host}`, `http://${addresses[2]}/`);
    expect(await plain()).toBe("the machine's own 200");
    squatter.kill();
    await comes(`for ${client} 200`, plain);
  });

  test("no request fails in a rolling update", async () => {
    const lines = await underLoad(async () => {
      await apply(web("two"));
      await comes("successfully rolled out", rolledOut);
      await comes(/^(two ){3}$/, async () => {
        const pods = await kubectl(["get", "pods", "-o=jsonpath={.items[*].metadata.annotations.settings}"]);
        return (pods.match(/(one|two) (?=from)/g) ?? []).join("");
      });
    });
    expect(failed(lines)).toEqual([]);
    expect([lines[0], lines.at(-1)]).toEqual([expect.stringContaining(" one "), expect.stringContaining(" two ")]);
  });

  test("nor while each server is started anew, after its end or its death", async () => {
    const before = await Promise.all(machines.map(proxyPid));
    const lines = await underLoad(async () => {
      for (const one of machines) {
        await one.stopNode(one === machine(1) ? "SIGKILL" : "SIGTERM");
        await start(one);
      }
    });
    expect(failed(lines)).toEqual([]);
    expect(await Promise.all(machines.map(proxyPid))).toEqual(before);
  });

  test("a NetworkPolicy closes a namespace to pods and to clients, also of its Ingress, and lets in whom it names", async () => {
    await apply(policy());
    await comes("timed out", fromGuest);
    for (const address of addresses) await comes(/ 403$/, () => byIngress(address));
    for (const address of Object.values(pooled)) await comes(/^000$/, () => curl(`http://${address}:8080/`));

    await apply(policy({ ipBlock: { cidr: "192.0.2.32/27" } }));
    for (const address of addresses) await comes(/ 200$/, () => byIngress(address));
    for (const address of Object.values(pooled)) await comes(/ 200$/, () => curl(`http://${address}:8080/`));
    expect(await fromGuest()).toContain("timed out");
    // The policy never blocked the kubelets' probes.
    expect(await kubectl(["get", "daemonset/web", "-o=jsonpath={.status.numberReady}"])).toBe("3");

    await kubectl(["delete", "networkpolicy/closed"]);
    await comes("two from", fromGuest);
  });

  test("the Ingress lists every node, and a pod that may reach only ingress-nginx reaches it on each", async () => {
    const listed = () => kubectl(["get", "ingress/shop", "-o=jsonpath={.status.loadBalancer.ingress[*].ip}"]);
    await comes(addresses.join(" "), listed);
    const to = [{ namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": "ingress-nginx" } } }];
    const spec = { podSelector: {}, policyTypes: ["Egress"], egress: [{ to }] };
    await kubectl(["create", "--namespace=default", "--validate=false", "-f", "-"], [{ ...policy(), spec }]);
    await comes("timed out", () => guestGets(`http://${pooled.cluster}:8080/`));
    for (const address of addresses) await comes("two from", () => guestGets(`http://${address}/`));
    await kubectl(["delete", "--namespace=default", "networkpolicy/closed"]);
  });

  test("no request fails in an upgrade, in which each proxy gives way to another and ends", async () => {
    // Copy the sources, and give the copy a later version.
    const later = join(folder, "later");
    for (const name of ["src", "package.json", "tsconfig.json"])
      await cp(join(root, name), join(later, name), { recursive: true });
    await symlink(join(root, "node_modules"), join(later, "node_modules"));
    await writeFile(join(later, "src/server/version.ts"), 'export const version = "0.999.0";\n');
    const before = await Promise.all(machines.map(proxyPid));
    const lines = await underLoad(async () => {
      for (const one of machines) {
        await one.stopNode("SIGTERM");
        await start(one, [], [process.execPath, join(later, "src/main.ts")]);
      }
      for (const pid of before)
        await eventually(`the end of proxy ${pid}`, async () => !(await isRunning(pid)), 180_000);
    });
    expect(failed(lines)).toEqual([]);
  });

  test("when the node is lost that answers for an address, another one does, and leads to the pods that are left", async () => {
    const hasIt = async (one: DockerInNamespace) => (await one.inside("ip", "address")).includes(`${pooled.cluster}/`);
    const holder = await eventually("one node with the address", async () => {
      const have = await Promise.all(machines.map(hasIt));
      return have.filter(Boolean).length === 1 && machine(have.indexOf(true));
    });
    await network.setLink(holder.name, "down");
    for (const address of Object.values(pooled)) {
      const inARow = async () => {
        for (let times = 0; times < 20; times++)
          if (!(await curl(`http://${address}:8080/`)).endsWith(" 200")) return false;
        return true;
      };
      await eventually(`twenty answers in a row at ${address}`, inARow, 180_000);
    }
    await network.setLink(holder.name, "up");
  });
});
