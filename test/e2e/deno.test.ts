/**
 * Runs a node on Deno. It must retain data across a restart, serve kubectl over HTTP/2 and etcdctl over gRPC, run a
 * pod, and exit with code 0 on SIGTERM.
 */
import { afterAll, afterEach, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePort } from "../../src/env/real/real.test_support.ts";
import { capture, eventually, must, noDiskEviction } from "./support/command.ts";
import { executable, root, stockKubectl } from "./support/node_under_test.ts";

setDefaultTimeout(120_000);

const deno = join(root, "node_modules", "@deno", `linux-${process.arch}-glibc`, "deno");
let directory: string;
let dataDir: string;
let port: number;
let etcdPort: number;
let node: ChildProcess | undefined;
let output = "";

beforeAll(async () => {
  if (!existsSync(deno)) throw new Error(`Cannot find ${deno}: run npm ci first`);
  // Deno compiles each module on first use. That takes longer than starting a node, so it is done beforehand.
  await must(deno, ["cache", "src/main.ts"], { cwd: root, timeoutMs: 110_000 });
  directory = await mkdtemp(join(tmpdir(), "wherry-deno-"));
  dataDir = join(directory, "data");
  port = await freePort();
  etcdPort = await freePort();
});

// The tests share a data directory and ports, so a failed test must not leave its node running.
afterEach(stopIfRunning);

afterAll(() => rm(directory, { recursive: true, force: true }));

/**
 * Runs `deno task start` until it prints the ready line. The tasks start Deno through `env`, because `deno task` would
 * otherwise run the native executable in node_modules/.bin as JavaScript.
 */
async function start({ runsPods = false } = {}): Promise<void> {
  output = "";
  const flags = ["--data-dir", dataDir, "--https-listen-port", String(port), "--node-name", "boat"];
  // Nothing connects to this node IP, because the kubeconfig uses 127.0.0.1.
  const controlPlaneFlags = [
    "--bind-address",
    "127.0.0.1",
    "--node-ip",
    "192.0.2.7",
    "--disable",
    "kubelet,proxy",
    "--etcd-port",
    String(etcdPort),
  ];
  const child = spawn(deno, ["task", "start", ...flags, ...(runsPods ? noDiskEviction : controlPlaneFlags)], {
    cwd: root,
    stdio: ["ignore", "pipe", "pipe"],
  });
  node = child;
  const collect = (chunk: Buffer) => {
    output += chunk.toString();
  };
  child.stdout.on("data", collect);
  child.stderr.on("data", collect);
  await eventually(
    "the ready line of a node on Deno",
    () => {
      if (child.exitCode !== null) throw new Error(`the node exited with ${child.exitCode}: ${output}`);
      return output.includes(`:${port} node=boat`);
    },
    60_000,
  );
}

async function stop(): Promise<number | null> {
  const child = node;
  if (!child) throw new Error("the node is not running");
  const exited = new Promise<number | null>((resolve) => child.once("exit", (code) => resolve(code)));
  child.kill("SIGTERM");
  return exited;
}

async function stopIfRunning(): Promise<void> {
  if (node?.exitCode === null && node.signalCode === null) await stop();
}

function environment(): Record<string, string> {
  return { KUBECONFIG: join(dataDir, "kubeconfig.yaml") };
}

async function kubectl(...args: string[]): Promise<string> {
  return must(await stockKubectl(), ["--cache-dir", join(directory, "cache"), ...args], { env: environment() });
}

test("a node on Deno keeps objects across a restart, and exits with 0 on SIGTERM", async () => {
  await start();
  await kubectl("create", "configmap", "crew", "--from-literal=captain=ann");
  await kubectl("create", "deployment", "sail", "--image=canvas", "--replicas=2");
  // The controllers also run on Deno, and create the ReplicaSet and its pods.
  await eventually("the deployment's pods", async () => {
    const names = await kubectl("get", "pods", "-l", "app=sail", "-o", "name");
    return names.trim().split("\n").length === 2;
  });
  expect(await stop()).toBe(0);

  await start();
  expect(await kubectl("get", "configmap", "crew", "-o", "jsonpath={.data.captain}")).toBe("ann");
  expect((await kubectl("get", "pods", "-l", "app=sail", "-o", "name")).trim().split("\n")).toHaveLength(2);
  expect(await stop()).toBe(0);
  expect(output).not.toContain("ERROR");
});

test("a watch, a rejected exec and the CLI work on Deno", async () => {
  await start();
  const stock = await stockKubectl();
  const watching = spawn(stock, ["get", "configmaps", "-w", "-o", "name"], {
    env: { ...process.env, ...environment() },
    stdio: ["ignore", "pipe", "ignore"],
  });
  let seen = "";
  watching.stdout.on("data", (chunk: Buffer) => {
    seen += chunk.toString();
  });
  try {
    await eventually("the watch's first line", () => seen.includes("configmap/crew"));
    await kubectl("create", "configmap", "mate");
    await eventually("the watch's event", () => seen.includes("configmap/mate"));
  } finally {
    watching.kill("SIGTERM");
  }
  const exec = await capture(stock, ["exec", "nobody", "--", "ls"], { env: environment() });
  expect(exec.stderr).toContain('pods "nobody" not found');
  const cli = await must(deno, ["task", "wherry", "get", "configmap", "crew", "-o", "name"], {
    cwd: root,
    env: environment(),
  });
  expect(cli.trim()).toBe("configmap/crew");
  expect(await stop()).toBe(0);
  expect(output).not.toContain("ERROR");
});

test("etcdctl's put, get, watch and lease work on Deno, as does the JSON gateway over HTTP/1.1", async () => {
  await start();
  const file = (name: string) => join(dataDir, "pki", "etcd", name);
  const endpoint = `https://127.0.0.1:${etcdPort}`;
  await eventually("the client's certificate", () => existsSync(file("client.crt")));
  const credentials = ["--cacert", file("ca.crt"), "--cert", file("client.crt"), "--key", file("client.key")];
  const flags = ["--endpoints", endpoint, ...credentials];
  const env = { ETCDCTL_API: "3" };
  const etcdctl = (...args: string[]) => must("etcdctl", [...flags, ...args], { env });
  const watching = spawn("etcdctl", [...flags, "watch", "--prefix", "tide"], {
    env: { ...process.env, ...env },
    stdio: ["ignore", "pipe", "ignore"],
  });
  let seen = "";
  watching.stdout.on("data", (chunk: Buffer) => {
    seen += chunk.toString();
  });
  try {
    const large = "w".repeat(100_000);
    await eventually("the watch", async () => {
      await etcdctl("put", "tide-before", "low");
      return seen.includes("low");
    });
    expect(await etcdctl("put", "tide", large)).toBe("OK\n");
    expect(await etcdctl("get", "tide", "--print-value-only")).toBe(`${large}\n`);
    await eventually("the watch's event", () => seen.includes(large));
  } finally {
    watching.kill("SIGTERM");
  }
  expect(await etcdctl("lease", "grant", "60")).toContain("granted with TTL(60s)");
  const body = JSON.stringify({ key: Buffer.from("tide-before").toString("base64") });
  const curl = [
    "-sS",
    "--http1.1",
    "--cacert",
    file("ca.crt"),
    "--cert",
    file("client.crt"),
    "--key",
    file("client.key"),
  ];
  const response = await must("curl", [...curl, "-d", body, `${endpoint}/v3/kv/range`]);
  expect(response).toContain(Buffer.from("low").toString("base64"));
  const withoutCertificate = await capture(
    "etcdctl",
    ["--endpoints", endpoint, "--cacert", file("ca.crt"), "get", "tide"],
    {
      env,
    },
  );
  expect(withoutCertificate.code).not.toBe(0);
  expect(await stop()).toBe(0);
});

test("a pod runs on Deno, answers through its Service, and has logs and exec after a restart", async () => {
  dataDir = join(directory, "with-pods");
  try {
    await start({ runsPods: true });
    await eventually("the pod's creation", () => kubectl("run", "web", "--image=nginx:1.27", "--port=80"));
    await kubectl("expose", "pod", "web");
    await kubectl("wait", "--for=condition=Ready", "pod/web", "--timeout=60s");
    const address = await kubectl("get", "service", "web", "-o", "jsonpath={.spec.clusterIP}");
    await eventually(
      "the Service",
      async () => (await capture("curl", ["-fsS", "-m", "2", "--noproxy", "*", address])).code === 0,
    );
    expect(await stop()).toBe(0);
    expect(output).not.toContain("ERROR");

    await start({ runsPods: true });
    await eventually("the pod's log", async () => (await kubectl("logs", "web")).includes("start worker process"));
    expect(await kubectl("exec", "web", "--", "nginx", "-t")).toBe("");
    expect(await stop()).toBe(0);
    expect(output).not.toContain("ERROR");
  } finally {
    await stopIfRunning();
    await must(executable, ["uninstall", "--yes", "--data-dir", dataDir], { timeoutMs: 120_000 });
  }
});
