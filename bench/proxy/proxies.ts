/** Runs one proxy and its control plane in a separate process, which prints "ready" and then executes commands. */
import { type ChildProcess, spawn } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { Client } from "../../src/client/client.ts";
import { Informers } from "../../src/client/informers.ts";
import type { Log } from "../../src/env/log.ts";
import { realClock } from "../../src/env/real/clock.ts";
import { realRandom } from "../../src/env/real/random.ts";
import { serviceKind } from "../../src/kinds/core/service.ts";
import { type EndpointSlice, endpointSliceKind } from "../../src/kinds/discovery/endpoint_slice.ts";
import { startProxyController } from "../../src/proxy/controller.ts";
import { connectProxy } from "../../src/proxy/dataplane/control/spawn.ts";
import { version } from "../../src/server/version.ts";
import { FakeApi } from "../../src/sim/fake_api.ts";
import { median, proportionalSetSize } from "../stats.ts";
import { serveApi } from "./fake_api.ts";
import { backend } from "./load.ts";
import { benchObjects, nodeName, slice, targetServices } from "./services.ts";

const silent: Log = { debug() {}, info() {}, warn: console.error, error: console.error, with: () => silent };
const sleep = (ms: number) => new Promise<void>((resolve) => realClock.schedule(ms, resolve));

interface RunningProxy {
  replace(slice: EndpointSlice): Promise<unknown>;
  /** The processes that apply endpoint changes. They include this process if it runs the controller. */
  readonly pids: readonly number[];
  /** The process whose memory is reported: the proxy, without the control plane. */
  readonly memoryOf: number;
}

/** The proxy controller runs in this process against an in-memory API, as it does in a server. */
async function startWherry(directory: string, others: number, command: readonly string[]): Promise<RunningProxy> {
  const api = new FakeApi(realClock, realRandom);
  const client = new Client(api);
  const { services, slices } = benchObjects(others);
  for (const one of services) await client.create(serviceKind, one);
  for (const one of slices) await client.create(endpointSliceKind, one);
  const [executable = "", ...args] = command;
  const link = await connectProxy({ directory, executable, args, version, clock: realClock, log: silent });
  const informers = new Informers({ client, clock: realClock, random: realRandom, log: silent });
  const signal = new AbortController().signal;
  const controller = startProxyController(
    {
      informers,
      link,
      clock: realClock,
      log: silent,
      nodeName,
      serviceCidr: "10.43.0.0/16",
      clusterCidr: "10.42.0.0/16",
      nodePortRange: { from: 30000, to: 32767 },
    },
    signal,
  );
  informers.start(signal);
  await controller.ready;
  const replace = ({ metadata, endpoints = [] }: EndpointSlice) =>
    client.patch(
      endpointSliceKind,
      { namespace: "default", name: metadata?.name ?? "" },
      "application/merge-patch+json",
      { endpoints },
    );
  return { replace, pids: [process.pid, link.pid], memoryOf: link.pid };
}

async function startKubeProxy(directory: string, others: number, executable: string): Promise<RunningProxy> {
  const api = serveApi(benchObjects(others));
  const server = `http://127.0.0.1:${api.port}`;
  const config = {
    apiVersion: "v1",
    kind: "Config",
    "current-context": "c",
    contexts: [{ name: "c", context: { cluster: "c", user: "u" } }],
    clusters: [{ name: "c", cluster: { server } }],
    users: [{ name: "u", user: {} }],
  };
  const path = join(directory, "kubeconfig");
  writeFileSync(path, JSON.stringify(config));
  const options = [
    `--kubeconfig=${path}`,
    "--proxy-mode=nftables",
    "--cluster-cidr=10.42.0.0/16",
    `--hostname-override=${nodeName}`,
    "--conntrack-max-per-core=0",
  ];
  const child: ChildProcess = spawn(executable, options, { stdio: ["ignore", "ignore", "pipe"] });
  let output = "";
  child.stderr?.on("data", (chunk) => {
    output = (output + chunk).slice(-4000);
  });
  process.on("exit", () => void child.kill("SIGKILL"));
  process.on("SIGTERM", () => process.exit(0));
  const deadlineMs = realClock.monotonicMs() + 120_000;
  while (!(await acceptsConnections(targetServices.kernel))) {
    if (realClock.monotonicMs() > deadlineMs || child.exitCode !== null)
      throw new Error(`kube-proxy did not become ready: ${output}`);
    await sleep(100);
  }
  return { replace: async (slice) => api.replace(slice), pids: [child.pid ?? 0], memoryOf: child.pid ?? 0 };
}

/** Whether a TCP connection is established within 50 ms. */
function acceptsConnections(address: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host: address, port: 80 });
    const finish = (isConnected: boolean) => {
      limit.cancel();
      socket.destroy();
      resolve(isConnected);
    };
    const limit = realClock.schedule(50, () => finish(false));
    socket.on("connect", () => finish(true)).on("error", () => finish(false));
  });
}

/**
 * The CPU time of a process in milliseconds, including its exited children. The resolution is 1 ns for its threads, and
 * 10 ms for the children.
 */
function cpuMs(pid: number): number {
  const threads = readdirSync(`/proc/${pid}/task`).map((thread) => {
    try {
      return Number(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8").split(" ")[0]) / 1e6;
    } catch {
      return 0;
    }
  });
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return threads.reduce((sum, one) => sum + one, 0) + (Number(fields[13]) + Number(fields[14])) * 10;
}

/**
 * Measures the time from adding an endpoint to the first connection, and the CPU time per change. Prints one line of
 * JSON.
 */
async function measure({ replace, pids, memoryOf }: RunningProxy, rounds: number): Promise<void> {
  const times: number[] = [];
  for (let n = 0; n < rounds; n++) {
    await replace(slice("changing", []));
    while (await acceptsConnections(targetServices.changing)) await sleep(10);
    // kube-proxy syncs at most once per second.
    await sleep(1500);
    const fromMs = realClock.monotonicMs();
    await replace(slice("changing", [backend.address]));
    while (!(await acceptsConnections(targetServices.changing))) await sleep(2);
    times.push(realClock.monotonicMs() - fromMs);
  }
  const spent = () => pids.reduce((sum, pid) => sum + cpuMs(pid), 0);
  const before = spent();
  for (let n = 0; n < rounds; n++) {
    await replace(slice("other-7", ["10.42.9.1", "10.42.9.2", ...(n % 2 === 0 ? ["10.42.9.3"] : [])]));
    await sleep(1100);
  }
  const changeMs = (spent() - before) / rounds;
  console.log(JSON.stringify({ firstMs: median(times), changeMs, memoryBytes: proportionalSetSize(memoryOf) }));
}

/** `which` is "wherry" or "kube-proxy", and `command` starts that proxy. If `rounds` is 0, nothing is measured. */
export async function runProxy(
  which: string,
  directory: string,
  others: number,
  rounds: number,
  command: readonly string[],
): Promise<void> {
  const proxy = await (which === "wherry"
    ? startWherry(directory, others, command)
    : startKubeProxy(directory, others, command[0] ?? ""));
  if (rounds > 0) await measure(proxy, rounds);
  console.log(`ready ${proxy.memoryOf}`);
  // Keep the process alive until it is killed.
  realClock.schedule(2 ** 31 - 1, () => {});
}
