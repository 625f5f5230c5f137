/**
 * Runs the store, the API and the proxy for arm64 under QEMU's user-mode emulation: `bun run arm64-user-mode --help`.
 */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { unpackBunRuntime } from "../../packaging/bun_runtime.ts";
import { freePort } from "../../src/env/real/real.test_support.ts";
import { eventually, must } from "../e2e/support/command.ts";

const root = join(import.meta.dirname, "../..");
const executables = { amd64: join(root, "dist/wherry"), arm64: join(root, "dist/wherry-linux-arm64") };
/** The Cortex-A53 has only ARMv8.0, the oldest arm64 instruction set. */
const qemu = ["qemu-aarch64", "-L", "/usr/aarch64-linux-gnu", "-cpu", "cortex-a53"];
const timeoutMs = 900_000;

/** None of these files starts Bun again, which would need a binfmt_misc handler on the host. */
const suites: Readonly<Record<string, readonly string[]>> = {
  store: ["src/store/embedded_store.test.ts", "src/store/wal/wal.test.ts", "src/store/wal/format.test.ts"],
  api: ["src/api/http/app.test.ts", "src/api/http/protobuf_responses.test.ts"],
  proxy: [
    "src/proxy/dataplane/relay/thread/tcp_epoll.test.ts",
    "src/proxy/dataplane/relay/thread/thread_relays.test.ts",
    "src/proxy/dataplane/http/ingress_proxy.test.ts",
  ],
  files: ["src/env/real/fs/open_beneath.test.ts", "src/env/architecture.test.ts"],
};
const parts = [...Object.keys(suites), "server"];
const usage = `Usage: bun run arm64-user-mode [PART...]

Runs arm64 code under qemu-aarch64 on an amd64 host. Requires the Debian packages qemu-user and libc6-arm64-cross.

Parts (default: all):
  ${Object.keys(suites).join(", ")}  Run their unit tests on Bun for arm64
  server                    Run the built control plane, kill it, and move its data between the architectures.
                            Requires ./scripts/build.sh and ./scripts/build.sh --arch arm64`;

function runSuite(bun: string, files: readonly string[]): void {
  const [program = "", ...args] = [...qemu, bun, "test", "--timeout", String(timeoutMs)];
  const options = { cwd: root, stdio: "inherit", timeout: 4 * timeoutMs } as const;
  const { status, error } = spawnSync(program, [...args, ...files.map((file) => `./${file}`)], options);
  if (status !== 0) throw new Error("the tests failed", { cause: error });
}

/** Starts a control plane on `dataDir`, runs `work` with the amd64 CLI, and kills the control plane. */
async function withServer(
  architecture: keyof typeof executables,
  dataDir: string,
  port: number,
  work: (wherry: (...args: string[]) => Promise<string>) => Promise<void>,
): Promise<void> {
  const [program = "", ...args] = [
    ...(architecture === "arm64" ? qemu : []),
    ...[executables[architecture], "up", "--data-dir", dataDir, "--https-listen-port", String(port)],
    // Nothing connects to this node IP, because the kubeconfig uses 127.0.0.1.
    ...["--node-name", "boat", "--bind-address", "127.0.0.1", "--node-ip", "192.0.2.7", "--disable", "kubelet,proxy"],
  ];
  const server = spawn(program, args, { stdio: "inherit" });
  const exited = once(server, "exit");
  const env = { KUBECONFIG: join(dataDir, "kubeconfig.yaml") };
  const wherry = (...command: string[]) => must(executables.amd64, command, { env, timeoutMs });
  try {
    const isUp = async () =>
      server.exitCode !== null || server.signalCode !== null || wherry("get", "--raw", "/readyz");
    await eventually(`the ${architecture} API`, isUp, timeoutMs);
    assert.equal(JSON.parse(await wherry("get", "--raw", "/version")).platform, `linux/${architecture}`);
    await work(wherry);
  } finally {
    server.kill("SIGKILL");
    await exited;
  }
}

async function runServer(dataDir: string): Promise<void> {
  for (const path of Object.values(executables)) assert(existsSync(path), `${path} is missing; see --help`);
  const port = await freePort();
  const written: string[] = [];
  for (const [index, architecture] of (["arm64", "amd64", "arm64"] as const).entries())
    await withServer(architecture, dataDir, port, async (wherry) => {
      const stored = await wherry("get", "secrets", "-o", "jsonpath={.items[*].data.by}");
      assert.equal(stored.trim(), written.map((text) => btoa(text)).join(" "));
      await wherry("create", "secret", "generic", `run-${index}`, `--from-literal=by=${architecture}`);
      written.push(architecture);
      await wherry("create", "deployment", `run-${index}`, "--image=web:1");
      const hasPod = async () => (await wherry("get", "pods", "-l", `app=run-${index}`, "-o", "name")).includes("pod/");
      await eventually("the controllers to create a pod", hasPod, timeoutMs);
    });
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { help: { type: "boolean", short: "h", default: false } },
});
const unknown = positionals.find((part) => !parts.includes(part));
if (values.help || unknown !== undefined) {
  console.log(unknown === undefined ? usage : `error: unknown part "${unknown}"\n\n${usage}`);
  process.exit(values.help ? 0 : 2);
}

const scratch = mkdtempSync(join(tmpdir(), "wherry-arm64-"));
try {
  const bun = unpackBunRuntime(root, "linux-arm64", scratch);
  for (const part of positionals.length === 0 ? parts : positionals) {
    const startedMs = performance.now();
    const files = suites[part];
    try {
      if (files === undefined) await runServer(join(scratch, "data"));
      else runSuite(bun, files);
      console.log(`ok    ${part} (${Math.round((performance.now() - startedMs) / 1000)} s)`);
    } catch (error) {
      process.exitCode = 1;
      console.log(`FAIL  ${part}: ${error}`);
    }
  }
} finally {
  rmSync(scratch, { recursive: true, force: true });
}
