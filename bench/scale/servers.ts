/** Three servers from source, without kubelet and proxy, in the benchmark's own network namespace. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { Client } from "../../src/client/client.ts";
import { httpTransport } from "../../src/client/http_transport.ts";
import { clusterHttpClient } from "../../src/env/real/http/client.ts";
import { eventually } from "../../test/e2e/support/command.ts";
import { ServerProcesses } from "../server_processes.ts";

const addresses = ["192.0.2.21", "192.0.2.22", "192.0.2.23"];
const etcdUrl = "http://127.0.0.1:2379";
const startMs = 120_000;
const main = join(import.meta.dirname, "..", "..", "src", "main.ts");
const Members = z.object({ members: z.array(z.object({ role: z.string() })) });

export interface Servers {
  readonly urls: readonly string[];
  /** The administrator's client of each server. */
  readonly clients: readonly Client[];
  readonly pids: readonly number[];
  readonly etcdPid: number | undefined;
  readonly agentToken: string;
}

function configureNetwork(): void {
  const commands = [
    "link set lo up",
    "link add uplink0 type veth peer name nowhere0",
    ...addresses.map((address) => `address add ${address}/24 dev uplink0`),
    "link set uplink0 up",
    "link set nowhere0 up",
  ];
  execFileSync("ip", ["-batch", "-"], { input: `${commands.join("\n")}\n` });
}

/** The processes are killed when this one exits. */
export async function startServers(store: "embedded" | "etcd"): Promise<Servers> {
  configureNetwork();
  const processes = new ServerProcesses("wherry-bench-scale-");
  const { directory } = processes;
  const http = clusterHttpClient();
  const etcd = store === "etcd" ? processes.start(["etcd", "--data-dir", join(directory, "etcd")]) : undefined;
  if (etcd !== undefined) await eventually("etcd", async () => (await http.fetch(`${etcdUrl}/health`)).ok, startMs);

  const start = async (index: number, more: readonly string[]) => {
    const [name, address] = [`server-${index}`, addresses[index] ?? ""];
    const where = ["--node-name", name, "--node-ip", address, "--bind-address", address];
    const flags = ["--data-dir", join(directory, name), ...where, "--disable", "kubelet,proxy", "--log-level", "warn"];
    const server = processes.start([process.execPath, main, "up", ...flags, ...more], ["ignore", "pipe", "inherit"]);
    server.once("exit", (code, signal) => {
      console.error(`error: ${name} exited with ${code ?? signal}`);
      process.exit(1);
    });
    if (server.stdout !== null) await once(server.stdout, "data", { signal: AbortSignal.timeout(startMs) });
    return server.pid ?? 0;
  };
  const external = etcd === undefined ? undefined : ["--datastore-endpoint", etcdUrl];
  const pids = [await start(0, external ?? [])];

  const urls = addresses.map((address) => `https://${address}:6443`);
  const pki = (file: string) => readFileSync(join(directory, "server-0", "pki", file), "utf8");
  const [token, tls] = [pki("admin.token").trim(), { caPem: pki("ca.crt") }];
  const request = async (path: string, init: RequestInit = {}): Promise<unknown> => {
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
    const response = await http.fetch(`${urls[0]}/wherry/v1/${path}`, { ...init, headers, tls });
    if (!response.ok) throw new Error(`${path} returned ${response.status}: ${await response.text()}`);
    return response.json();
  };
  const joinToken = async (role: string) =>
    z.object({ token: z.string() }).parse(await request("tokens", { method: "POST", body: JSON.stringify({ role }) }))
      .token;

  const joining = external ?? ["--server", urls[0] ?? "", "--token", await joinToken("server")];
  pids.push(await start(1, joining), await start(2, joining));
  const allVote = async () => Members.parse(await request("members")).members.every(({ role }) => role === "voter");
  if (etcd === undefined) await eventually("three voters", allVote, startMs);
  const clients = urls.map((server) => new Client(httpTransport({ http, server, token, tls, userAgent: "bench" })));
  return { urls, clients, pids, etcdPid: etcd?.pid, agentToken: await joinToken("agent") };
}
