/**
 * Provides Docker for the tests and the demo. Uses the running daemon, or else installs the distribution's package and
 * starts it. Each step is logged before it runs.
 */
import { spawn, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, openSync, readFileSync, rmSync } from "node:fs";
import { request } from "node:http";
import { setTimeout as delay } from "node:timers/promises";

export interface DockerDaemon {
  /** Whether `ensureDocker` started the daemon. If not, `stop` does nothing. */
  readonly startedHere: boolean;
  readonly pid: number | undefined;
  stop(): Promise<void>;
}

/** The same address that `wherry up` and the Docker CLI use. */
export const dockerHost = process.env.DOCKER_HOST || "unix:///var/run/docker.sock";

const logPath = "/var/log/wherry-dockerd.log";

export function isDockerRunning(): Promise<boolean> {
  const { protocol, pathname, hostname, port } = new URL(dockerHost);
  const to = protocol === "unix:" ? { socketPath: pathname } : { host: hostname, port: port || 2375 };
  return new Promise((resolve) => {
    const ping = request({ ...to, path: "/_ping", timeout: 3000 }, (response) => {
      response.resume();
      resolve(response.statusCode === 200);
    });
    ping.on("error", () => resolve(false));
    ping.on("timeout", () => {
      ping.destroy();
      resolve(false);
    });
    ping.end();
  });
}

/** `program` is a name, or the absolute path of any file. */
function installed(program: string): boolean {
  if (program.startsWith("/")) return existsSync(program);
  return ["/usr/bin", "/usr/sbin", "/bin", "/sbin", "/usr/local/bin", "/usr/local/sbin"].some((directory) =>
    existsSync(`${directory}/${program}`),
  );
}

/** The tests start these servers themselves. Their units would take ports that a node needs, such as 80 and 2380. */
const serverUnits: Readonly<Record<string, string>> = {
  nginx: "nginx",
  "etcd-server": "etcd",
  knot: "knot",
  postgresql: "postgresql",
};

/** Installs the distribution's packages for any missing programs. Throws with apt-get's output if that fails. */
export function installMissing(programs: Readonly<Record<string, string>>, report: (line: string) => void): void {
  const missing = Object.entries(programs).filter(([program]) => !installed(program));
  if (missing.length === 0) return;
  const packages = [...new Set(missing.map(([, name]) => name))];
  report(`installing ${packages.join(" ")} (missing: ${missing.map(([program]) => program).join(", ")})`);
  const env = { ...process.env, DEBIAN_FRONTEND: "noninteractive" };
  const apt = (...args: string[]) => spawnSync("apt-get", args, { env, encoding: "utf8", maxBuffer: 64 << 20 });
  const units = existsSync("/run/systemd/system") ? packages.flatMap((name) => serverUnits[name] ?? []) : [];
  const systemctl = (...args: string[]) => units.length > 0 && spawnSync("systemctl", [...args, ...units]);
  systemctl("mask", "--runtime");
  let result = apt("install", "-y", "--no-install-recommends", ...packages);
  if (result.status !== 0) {
    apt("update");
    result = apt("install", "-y", "--no-install-recommends", ...packages);
  }
  systemctl("unmask", "--runtime");
  systemctl("disable");
  if (result.status !== 0) throw new Error(`Cannot install ${packages.join(" ")}: ${result.stderr || result.stdout}`);
}

/** The programs that a node needs besides Docker, each with its Debian package. */
export const nodeDependencies: Readonly<Record<string, string>> = {
  ip: "iproute2",
  nft: "nftables",
  nsenter: "util-linux",
  iptables: "iptables",
};

export function installDocker(report: (line: string) => void): void {
  installMissing({ dockerd: "docker.io", ...nodeDependencies }, report);
  // A separate step, because docker-cli exists only since Debian 13. Before that, docker.io has the command.
  installMissing({ containerd: "containerd", docker: "docker-cli" }, report);
}

/**
 * A killed daemon leaves its PID file. If any process or thread has since got that number, dockerd refuses to start,
 * or waits for a containerd that does not exist.
 */
export function removeStalePidFile(path: string, program: string): void {
  if (!existsSync(path)) return;
  const name = `/proc/${readFileSync(path, "utf8").trim()}/comm`;
  if (!existsSync(name) || readFileSync(name, "utf8").trim() !== program) rmSync(path);
}

/** `dockerd` returns the command that starts the daemon, if none is running and the host has no systemd. */
export async function ensureDocker(
  report: (line: string) => void,
  dockerd: () => readonly string[] = () => ["dockerd"],
): Promise<DockerDaemon> {
  if (await isDockerRunning()) return { startedHere: false, pid: undefined, stop: async () => undefined };
  if (process.env.DOCKER_HOST)
    throw new Error(
      `Docker is not responding at DOCKER_HOST (${dockerHost}): start it, or unset DOCKER_HOST to use the local daemon`,
    );
  installDocker(report);
  if (existsSync("/run/systemd/system")) spawnSync("systemctl", ["start", "docker"]);
  for (let tries = 0; tries < 20; tries++) {
    if (await isDockerRunning()) return { startedHere: false, pid: undefined, stop: async () => undefined };
    if (!existsSync("/run/systemd/system")) break;
    await delay(250);
  }
  removeStalePidFile("/var/run/docker.pid", "dockerd");
  removeStalePidFile("/var/run/docker/containerd/containerd.pid", "containerd");
  report(`starting dockerd (log: ${logPath})`);
  mkdirSync("/var/log", { recursive: true });
  const log = openSync(logPath, "a");
  const [program = "dockerd", ...args] = dockerd();
  const child = spawn(program, args, { detached: true, stdio: ["ignore", log, log] });
  child.unref();
  const exited = new Promise<void>((resolve) => child.once("exit", () => resolve()));
  for (let tries = 0; tries < 240; tries++) {
    if (child.exitCode !== null) break;
    if (await isDockerRunning())
      return {
        startedHere: true,
        pid: child.pid,
        stop: async () => {
          child.kill("SIGTERM");
          await exited;
        },
      };
    await delay(250);
  }
  const lastLines = readFileSync(logPath, "utf8").trimEnd().split("\n").slice(-5).join("\n");
  throw new Error(`Cannot start Docker. ${logPath} ends with:\n${lastLines}`);
}
