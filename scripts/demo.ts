/**
 * The demo: installs missing dependencies, builds the executable, starts a node in a separate data directory, runs
 * nginx and fetches its page through the Service's cluster IP. `--down` removes everything. `--yes` skips the prompts.
 */
import { spawn, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline/promises";
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";
import Docker from "dockerode";
import { ensureDocker, installMissing, isDockerRunning, nodeDependencies } from "./docker.ts";
import { loadTestImages } from "./test_images.ts";

const root = join(import.meta.dirname, "..");
const executable = join(root, "dist", "wherry");
const directory = "/var/lib/wherry-demo";
const dataDir = join(directory, "node");
const kubeconfig = join(dataDir, "kubeconfig.yaml");
const statePath = join(directory, "demo.json");
const logPath = join(directory, "wherry.log");
const readyPath = join(directory, "ready");
const startSeconds = 60;

/** A process that `--down` must stop. The start time guards against PID reuse. */
interface Started {
  readonly pid: number;
  readonly startedAt: string;
}
interface State {
  readonly node?: Started;
  /** The Docker daemon, if the demo started it. */
  readonly engine?: Started;
  /** Whether the demo built the test images. */
  readonly madeImages?: boolean;
}

const { values: flags } = parseArgs({
  options: { down: { type: "boolean", default: false }, yes: { type: "boolean", short: "y", default: false } },
});

const log = (line: string) => console.log(`# ${line}`);

function startedAt(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    const [state, ...fields] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    return state === "Z" ? undefined : fields[18];
  } catch {
    return undefined;
  }
}

const isRunning = (started: Started | undefined): started is Started =>
  started !== undefined && startedAt(started.pid) === started.startedAt;

function readState(): State {
  return existsSync(statePath) ? JSON.parse(readFileSync(statePath, "utf8")) : {};
}

function writeState(state: State): void {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  writeFileSync(statePath, `${JSON.stringify(state)}\n`, { mode: 0o600 });
}

function environment(): NodeJS.ProcessEnv {
  return { ...process.env, KUBECONFIG: kubeconfig, PATH: `${join(root, "dist")}:${process.env.PATH}` };
}

/** Prints a command, runs it and prints its output. Throws if the command fails. */
function step(command: string): string {
  console.log(`\n$ ${command.replaceAll("\n", "\n$ ")}`);
  const { status, stdout, stderr } = spawnSync("sh", ["-c", command], {
    encoding: "utf8",
    env: environment(),
    timeout: 180_000,
  });
  process.stdout.write(stdout + stderr);
  if (status !== 0) throw new Error(`"${command}" exited with code ${status}; the node's log is ${logPath}`);
  return stdout;
}

/** Silently retries a command until it succeeds, at most 40 times. The following `step` reports any failure. */
async function eventually(command: string): Promise<void> {
  for (let tries = 0; tries < 40; tries++) {
    if (spawnSync("sh", ["-c", command], { env: environment(), timeout: 30_000 }).status === 0) return;
    await delay(200);
  }
}

/** Runs wherry without printing anything, and ignores a failure. */
function quietly(...args: string[]): void {
  spawnSync(executable, args, { env: { ...process.env, KUBECONFIG: kubeconfig }, timeout: 120_000 });
}

async function confirm(question: string): Promise<boolean> {
  if (flags.yes || !process.stdin.isTTY) return true;
  const terminal = createInterface({ input: process.stdin, output: process.stdout });
  const answer = await terminal.question(`${question} [Y/n] `);
  terminal.close();
  return !/^n/i.test(answer.trim());
}

function freePort(port: number): Promise<number> {
  return new Promise((resolve, reject) => {
    const probe = createServer();
    probe.once("error", () =>
      port < 6543 ? resolve(freePort(port + 1)) : reject(new Error("no free port between 6443 and 6543")),
    );
    probe.listen(port, "0.0.0.0", () => probe.close(() => resolve(port)));
  });
}

async function terminate({ pid, startedAt: start }: Started, seconds: number): Promise<void> {
  if (startedAt(pid) !== start) return;
  process.kill(pid, "SIGTERM");
  for (let tries = 0; tries < seconds * 10 && startedAt(pid) === start; tries++) await delay(100);
  if (startedAt(pid) === start) process.kill(pid, "SIGKILL");
}

async function prepareHost(state: State): Promise<State> {
  if (process.getuid?.() !== 0)
    throw new Error("the demo must run as root, because it creates network bridges and firewall rules");
  if (!(await isDockerRunning()) && !process.env.DOCKER_HOST) {
    log("Docker is not running at /var/run/docker.sock. The demo can use your distribution's docker.io package.");
    if (!(await confirm("Install and start it?"))) throw new Error("cancelled: Wherry needs Docker to run containers");
  }
  installMissing({ ...nodeDependencies, curl: "curl" }, log);
  const engine = await ensureDocker(log);
  if (!engine.startedHere || engine.pid === undefined) return state;
  const next = { ...state, engine: { pid: engine.pid, startedAt: startedAt(engine.pid) ?? "" } };
  writeState(next);
  return next;
}

/** Pulls nginx, or builds it from the distribution's package if the pull fails. Returns whether images were built. */
async function prepareImages(): Promise<boolean> {
  const docker = new Docker();
  const present = await docker
    .getImage("nginx:latest")
    .inspect()
    .catch(() => undefined);
  if (present !== undefined) return false;
  log("Pulling the nginx image.");
  const pulled = spawnSync("timeout", ["120", "docker", "pull", "-q", "nginx:latest"], { encoding: "utf8" });
  if (pulled.status === 0) return false;
  log("The registry is unreachable. Building a test image from your distribution's nginx package instead.");
  await loadTestImages(docker);
  return true;
}

function build(): void {
  log("Building dist/wherry.");
  const { status, stdout, stderr } = spawnSync(process.execPath, [join(root, "scripts", "build.ts")], {
    encoding: "utf8",
  });
  if (status !== 0) throw new Error(`the build failed:\n${stdout}${stderr}`);
  process.stdout.write(`# ${stdout}`);
}

async function startNode(state: State): Promise<State> {
  if (isRunning(state.node)) {
    log("Reusing the node from an earlier run.");
    return state;
  }
  const port = await freePort(6443);
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  console.log(`\n$ wherry up --data-dir ${dataDir} --https-listen-port ${port} &`);
  rmSync(readyPath, { force: true });
  const args = ["up", "--data-dir", dataDir, "--https-listen-port", String(port)];
  const child = spawn(executable, args, {
    detached: true,
    cwd: "/",
    stdio: ["ignore", openSync(readyPath, "w", 0o600), openSync(logPath, "a", 0o600)],
  });
  child.unref();
  const node = { pid: child.pid ?? 0, startedAt: startedAt(child.pid ?? 0) ?? "" };
  const next = { ...state, node };
  writeState(next);
  for (let tries = 0; tries < startSeconds * 20; tries++) {
    const line = readFileSync(readyPath, "utf8");
    if (line.includes("\n")) {
      process.stdout.write(line);
      return next;
    }
    if (!isRunning(node)) break;
    await delay(50);
  }
  const lastLines = readFileSync(logPath, "utf8").split("\n").slice(-15).join("\n");
  throw new Error(`the node did not become ready; last lines of ${logPath}:\n${lastLines}`);
}

async function up(): Promise<void> {
  let state = await prepareHost(readState());
  build();
  if (await prepareImages()) {
    state = { ...state, madeImages: true };
    writeState(state);
  }
  await startNode(state);
  // Delete the objects of an earlier run, so that the demo can be repeated.
  quietly("delete", "pod/nginx", "deployment/nginx", "service/nginx", "--ignore-not-found");

  step("wherry get nodes");
  step("wherry run nginx --image=nginx --port=80");
  step("wherry create deployment nginx --image=nginx --port=80");
  step("wherry rollout status deployment/nginx --timeout=120s");
  step("wherry get pods -o wide");
  step("docker ps --format '{{.Names}}' | grep ^k8s_");
  step("wherry expose deployment nginx --port=8080 --target-port=80");
  step("wherry get svc nginx");
  // The endpoint takes a moment to reach the proxy, and this script is faster than a person typing.
  const fetched = "curl -sS http://$(wherry get svc nginx --template={{.spec.clusterIP}}):8080/";
  await eventually(`${fetched} --max-time 1`);
  const page = step(`ip=$(wherry get svc nginx --template={{.spec.clusterIP}})\ncurl -sS http://$ip:8080/`);
  if (!page.includes("Welcome to nginx")) throw new Error("the page is not nginx's welcome page");

  console.log("");
  log("The page was served through the Service's cluster IP. The node is still running.");
  log(
    `To use it: export KUBECONFIG=${kubeconfig} PATH=${join(root, "dist")}:$PATH; wherry get all   To stop it: ./scripts/demo.sh --down`,
  );
}

async function down(): Promise<void> {
  const state = readState();
  if (isRunning(state.node)) {
    log("Stopping the node.");
    await terminate(state.node, 20);
  }
  if (existsSync(dataDir) && existsSync(executable)) {
    log("Removing its containers, networks, rules and data.");
    const { status, stdout, stderr } = spawnSync(executable, ["uninstall", "--yes", "--data-dir", dataDir], {
      encoding: "utf8",
      timeout: 180_000,
    });
    process.stdout.write((stdout + stderr).replace(/^(?=.)/gm, "# "));
    if (status !== 0)
      throw new Error(`wherry uninstall exited with code ${status}; the remaining files are in ${directory}`);
  }
  if (state.madeImages === true && (await isDockerRunning())) {
    const docker = new Docker();
    for (const { Id } of await docker.listImages({ filters: { label: ["wherry.test-image"] } }))
      await docker.getImage(Id).remove({ force: true });
    log("Removed the test images.");
  }
  if (isRunning(state.engine)) {
    log("Stopping the Docker daemon that the demo started; its packages stay installed.");
    await terminate(state.engine, 30);
  }
  rmSync(directory, { recursive: true, force: true });
  log("Done. Nothing from the demo is still running.");
}

try {
  await (flags.down ? down() : up());
} catch (error) {
  console.error(`error: ${error instanceof Error ? error.message : String(error)}`);
  process.exit(1);
}
