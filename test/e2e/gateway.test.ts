/** Sends real TCP, UDP and TLS traffic through a Gateway on one node, without an address pool. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { capture, eventually, must } from "./support/command.ts";
import { DockerInNamespace, TestNetwork } from "./support/docker_in_namespace.ts";

setDefaultTimeout(240_000);

const [nodeIp, peerIp] = ["192.0.2.11", "192.0.2.50"];
const program = join(import.meta.dirname, "programs", "stream_peer.ts");
let network: TestNetwork;
let host: DockerInNamespace;
let backends: ChildProcess | undefined;

const inNetwork = (...args: string[]) => [`--net=/var/run/netns/${network.name}`, process.execPath, program, ...args];

async function replyIs(expected: string, ...target: string[]): Promise<void> {
  await eventually(
    `the reply "${expected}" from ${target.join(" ")}`,
    async () => {
      const { stdout, stderr } = await capture("nsenter", inNetwork("call", nodeIp, ...target));
      if (stdout.trim() !== expected) throw new Error(`It was: ${stdout}${stderr}`);
      return true;
    },
    60_000,
  );
}

const object = (kind: string, name: string, spec: object) => ({
  apiVersion: "gateway.networking.k8s.io/v1",
  kind,
  metadata: { name },
  spec,
});
const route = (kind: string, sectionName: string, backendRefs: object[], extra: object = {}) =>
  object(kind, sectionName, { parentRefs: [{ name: "edge", sectionName }], rules: [{ backendRefs }], ...extra });

beforeAll(async () => {
  network = await TestNetwork.create("wherry-gw-net");
  await network.inside("ip", "address", "add", `${peerIp}/24`, "dev", "wharf0");
  host = await DockerInNamespace.create("wherry-gw", { address: nodeIp, network });
  await host.startDocker();
  await host.startNode();
  const [key, certificate] = [join(host.directory, "key"), join(host.directory, "certificate")];
  const newKey = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"];
  await must("openssl", ["req", "-x509", ...newKey, "-keyout", key, "-out", certificate, "-subj", "/CN=db.test"]);
  const peer = spawn("nsenter", inNetwork("serve", peerIp, key, certificate), { stdio: ["ignore", "pipe", "inherit"] });
  backends = peer;
  await once(peer.stdout, "data");

  const ports = [
    { name: "tcp", port: 7001 },
    { name: "udp", port: 7002, protocol: "UDP" },
    { name: "tls", port: 7003 },
  ];
  const listeners = [
    { name: "tcp", port: 5432, protocol: "TCP" },
    { name: "udp", port: 5432, protocol: "UDP" },
    { name: "half", port: 5433, protocol: "TCP" },
    { name: "tls", port: 443, protocol: "TLS", tls: { mode: "Passthrough" } },
    { name: "api", port: 6443, protocol: "TCP" },
  ];
  const to = (port: number) => ({ name: "peer", port });
  const items = [
    { apiVersion: "v1", kind: "Service", metadata: { name: "peer" }, spec: { ports } },
    {
      apiVersion: "discovery.k8s.io/v1",
      kind: "EndpointSlice",
      metadata: { name: "peer", labels: { "kubernetes.io/service-name": "peer" } },
      addressType: "IPv4",
      endpoints: [{ addresses: [peerIp] }],
      ports,
    },
    object("Gateway", "edge", { gatewayClassName: "wherry", listeners }),
    route("TCPRoute", "tcp", [to(7001)]),
    route("TCPRoute", "api", [to(7001)]),
    route("TCPRoute", "half", [to(7001), { name: "missing", port: 1 }]),
    route("UDPRoute", "udp", [to(7002)]),
    route("TLSRoute", "tls", [to(7003)], { hostnames: ["db.test"] }),
  ];
  const applied = await host.kubectl(["apply", "-f", "-"], JSON.stringify({ apiVersion: "v1", kind: "List", items }));
  expect(applied).toMatchObject({ code: 0 });
});

afterAll(async () => {
  backends?.kill();
  await host?.destroy();
  await network?.destroy();
});

async function expectTraffic(): Promise<void> {
  await replyIs("tcp", "tcp", "5432");
  await replyIs("udp", "udp", "5432");
  await replyIs("tls", "tls", "443", "db.test");
}

test("TCP, UDP and TLS routes reach their backends, and other server names are rejected", async () => {
  await expectTraffic();
  await replyIs("rejected", "tls", "443", "other.test");
});

test("connections in an invalid backend's share are rejected", async () => {
  await replyIs("tcp", "tcp", "5433");
  await replyIs("rejected", "tcp", "5433");
});

test("a listener cannot use the API server's port, and its status reports that", async () => {
  const template = '{range .status.listeners[*]}{.name}={.conditions[?(@.type=="Programmed")].status} {end}';
  await eventually("the listeners' conditions", async () => {
    const { stdout } = await host.kubectl(["get", "gateway", "edge", "-o", `jsonpath=${template}`]);
    return stdout.trim() === "tcp=True udp=True half=True tls=True api=False";
  });
  expect((await host.kubectl(["get", "gateway", "edge", "-o", "yaml"])).stdout).toContain("the Wherry server");
});

test("the routes keep working while the server is down", async () => {
  await host.stopNode("SIGKILL");
  await expectTraffic();
});
