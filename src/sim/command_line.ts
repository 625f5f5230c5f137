/** Runs the real `wherry` CLI on a simulated host, as the cluster's administrator. */

import type { CliEnv } from "../cli/cli.ts";
import { runCommandLine } from "../cli/program/run.ts";
import { sleep } from "../env/clock.ts";
import type { Disk } from "../env/disk.ts";
import type { HttpClient } from "../env/http.ts";
import { ProcessLifetime } from "../env/process_lifetime.ts";
import type { Terminal } from "../env/terminal.ts";
import { version } from "../server/version.ts";
import type { SimPodFiles } from "./devices/host.ts";
import { simLocalFiles, withUserFiles } from "./devices/local_files.ts";
import { SimulatedPki } from "./devices/pki.ts";
import type { SimulatedNode } from "./node.ts";
import type { Simulation } from "./simulation.ts";

export interface CommandResult {
  /** The exit code, which is 137 if the command was killed. */
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface CommandOptions {
  readonly input?: string;
  /** Whether standard input and output are a terminal. */
  readonly isTerminal?: boolean;
  /** Variables that are added to the default environment, which has a kubeconfig and a backup passphrase. */
  readonly environment?: Readonly<Record<string, string>>;
  /** Sends SIGKILL after this time. */
  readonly killAfterMs?: number | undefined;
  /** Presses Ctrl-C when the command has printed this text. */
  readonly interruptAt?: string | undefined;
}

export interface WorkingDirectory {
  readonly path: string;
  /**
   * The file system of the host on which the command runs. That host is the node, or a separate machine such as a
   * laptop.
   */
  readonly files: SimPodFiles;
}

interface HostOptions {
  /** Fault injection: new timers and requests of the command wait until this monotonic time. */
  readonly stalledUntilMs?: () => number;
  readonly directory?: WorkingDirectory;
  /** How far the command's wall clock is ahead of the node's. */
  readonly clockOffsetMs?: number;
  readonly httpRelay?: CliEnv["httpRelay"] | undefined;
  readonly isCodingAgent?: boolean;
  /** True to run as the client's executable, which has no access to a server's files. */
  readonly isClient?: boolean;
  readonly commandRunner?: CliEnv["commandRunner"] | undefined;
  /** The rules of the host's iptables chain DOCKER-USER. */
  readonly dockerUserRules?: readonly string[] | undefined;
}

const throwUnavailable = (): never => {
  throw new Error("this effect is not available in the simulator");
};

const kubeconfigPath = "/root/.kube/config";

/**
 * Returns the node's disk, plus a kubeconfig that authenticates with the admin token. The node's own kubeconfig cannot
 * be used, because its simulated certificates are not valid PEM.
 */
function withKubeconfig({ hostDisk, config, token }: SimulatedNode): Disk {
  const kubeconfig = JSON.stringify({
    "current-context": "wherry",
    contexts: [{ name: "wherry", context: { cluster: "wherry", user: "admin" } }],
    clusters: [{ name: "wherry", cluster: { server: `https://127.0.0.1:${config.httpsListenPort}` } }],
    users: [{ name: "admin", user: { token } }],
  });
  return {
    ...hostDisk,
    exists: async (path) => path === kubeconfigPath || hostDisk.exists(path),
    readFile: async (path) => (path === kubeconfigPath ? Buffer.from(kubeconfig) : hostDisk.readFile(path)),
  };
}

/** The I/O interfaces that the CLI gets from its host. A command fails if it uses an interface that is omitted. */
export type HostIo = Pick<CliEnv, "clock" | "disk" | "random" | "pki" | "httpClient" | "environment"> &
  Partial<Omit<CliEnv, "terminal">>;

/** Runs a command on the node. The caller must advance the clock. */
export async function runWherry(
  sim: Simulation,
  node: SimulatedNode,
  argv: readonly string[],
  {
    environment = {},
    directory,
    clockOffsetMs = 0,
    stalledUntilMs,
    httpRelay,
    commandRunner,
    dockerUserRules = [],
    isCodingAgent = false,
    isClient = false,
    ...options
  }: CommandOptions & HostOptions = {},
): Promise<CommandResult> {
  const disk = withKubeconfig(node);
  const stallMs = () => (stalledUntilMs?.() ?? 0) - sim.clock.monotonicMs();
  const client = node.http.client();
  const io: HostIo = {
    clock: {
      now: () => sim.clock.now() + clockOffsetMs,
      monotonicMs: () => sim.clock.monotonicMs(),
      schedule: (delayMs, ...rest) => sim.clock.schedule(Math.max(delayMs, stallMs()), ...rest),
    },
    disk,
    random: sim.random.fork(),
    pki: new SimulatedPki(sim.clock),
    httpClient: {
      fetch: (...args) =>
        stallMs() > 0 ? sleep(sim.clock, stallMs()).then(() => client.fetch(...args)) : client.fetch(...args),
    },
    ...(httpRelay && { httpRelay }),
    ...(commandRunner && { commandRunner }),
    isCodingAgent,
    isClient,
    hostRoutes: async () => node.routes,
    dockerUserRules: async () => dockerUserRules,
    restic: node.restic,
    restoreFiles: node.restoreFiles,
    environment: {
      KUBECONFIG: kubeconfigPath,
      WHERRY_DATA_DIR: node.config.dataDir,
      WHERRY_BACKUP_PASSPHRASE: "simulated passphrase",
      ...environment,
    },
    ...(directory && {
      workingDirectory: directory.path,
      disk: withUserFiles(disk, directory.files),
      files: simLocalFiles(directory.files),
      runningNodeDataDir: async () => (directory.files === node.files ? node.config.dataDir : undefined),
    }),
  };
  sim.trace.note(`${node.name}$ wherry ${argv.join(" ")}`);
  const result = await runInProcess(argv, io, options);
  sim.trace.note(`exit code ${result.code}: ${result.stderr}${result.stdout.slice(0, 2000)}`.trimEnd());
  return result;
}

/** Runs a command in this process, but lets it be killed like a separate process. `io` may be simulated or real. */
export async function runInProcess(
  argv: readonly string[],
  io: HostIo,
  { input = "", isTerminal = false, killAfterMs, interruptAt }: Omit<CommandOptions, "environment">,
): Promise<CommandResult> {
  const lifetime = new ProcessLifetime();
  const abortOnExit = new AbortController();
  const output = { stdout: "", stderr: "" };
  const interruptionNotes = new Map<() => readonly string[], (() => Promise<unknown>) | undefined>();
  let isInterrupted = false;
  const interrupt = async () => {
    isInterrupted = true;
    for (const finish of interruptionNotes.values()) if (finish) await finish();
    for (const note of [...interruptionNotes.keys()].flatMap((notes) => notes())) output.stderr += `\nnote: ${note}\n`;
    lifetime.end();
  };
  const writer = (stream: keyof typeof output) => async (text: string | Uint8Array) => {
    output[stream] += typeof text === "string" ? text : Buffer.from(text).toString();
    if (interruptAt !== undefined && !isInterrupted && output[stream].includes(interruptAt)) void interrupt();
  };
  const terminal: Terminal = {
    write: writer("stdout"),
    writeError: writer("stderr"),
    outputIsTerminal: isTerminal,
    inputIsTerminal: isTerminal,
    async *input() {
      yield Buffer.from(input);
    },
    size: () => undefined,
    onResize: () => () => undefined,
    setRaw: () => undefined,
  };
  const { httpClient: http, clock } = io;
  const httpClient = lifetime.bind<HttpClient>({
    fetch: (url, init = {}) =>
      http.fetch(url, {
        ...init,
        signal: AbortSignal.any([abortOnExit.signal, ...(init.signal ? [init.signal] : [])]),
      }),
  });
  const env: CliEnv = {
    workingDirectory: "/root",
    version,
    runningNodeDataDir: async () => undefined,
    webSocketClient: { connect: throwUnavailable },
    httpRelay: { send: throwUnavailable },
    httpServer: { listen: throwUnavailable },
    tcpServer: { listen: throwUnavailable },
    editor: { edit: throwUnavailable },
    diffTool: { compare: throwUnavailable },
    files: {
      kindOf: async () => undefined,
      walk: throwUnavailable,
      write: throwUnavailable,
      link: throwUnavailable,
      removeLink: throwUnavailable,
      makeDirectory: throwUnavailable,
    },
    hostInspector: { inspect: async () => throwUnavailable(), run: throwUnavailable },
    commandRunner: { start: throwUnavailable },
    uninstall: { list: throwUnavailable, remove: throwUnavailable },
    onInterrupt(notes, finish) {
      interruptionNotes.set(notes, finish);
      return () => void interruptionNotes.delete(notes);
    },
    ...io,
    clock: lifetime.bindClock(clock),
    disk: lifetime.bind(io.disk),
    terminal,
    httpClient,
  };
  const timer = killAfterMs === undefined ? undefined : clock.schedule(killAfterMs, () => lifetime.end());
  const code = await Promise.race([runCommandLine(argv, env), lifetime.ended.then(() => 137)]);
  timer?.cancel();
  lifetime.end();
  abortOnExit.abort();
  return { code, ...output };
}
