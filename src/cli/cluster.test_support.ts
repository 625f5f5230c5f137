/** Runs the CLI against a fake cluster that is defined by a table of responses. */
import type { Clock } from "../env/clock.ts";
import { type Disk, DiskError } from "../env/disk.ts";
import type { ClientTls, HttpClient, WebSocketClientConnection } from "../env/http.ts";
import type { Terminal } from "../env/terminal.ts";
import { notFound } from "../kinds/meta/status_error.ts";
import { SimulatedPki } from "../sim/devices/pki.ts";
import { SeededRandom } from "../sim/random.ts";
import type { CliEnv } from "./cli.ts";
import { runCommandLine } from "./program/run.ts";

export interface RecordedRequest {
  /** The host and port, such as "boat:6443". */
  readonly server: string;
  readonly method: string;
  /** The path and the decoded query string. */
  readonly path: string;
  readonly headers: Headers;
  readonly body: unknown;
  readonly tls: ClientTls | undefined;
}

/** Handles a request to the fake server. Returns a JSON body, a Response, or undefined for 404 Not Found. */
export type Responder = (request: RecordedRequest) => unknown;

export interface CliResult {
  readonly code: number;
  readonly out: string;
  readonly err: string;
  readonly requests: readonly RecordedRequest[];
  /** The files that the command wrote, by path. */
  readonly writtenFiles: Readonly<Record<string, string>>;
}

export const nowMs = Date.parse("2026-11-23T12:00:00Z");

/**
 * A fake clock whose timers fire immediately and advance the time by their delay. Timers longer than `maxDelayMs` never
 * fire.
 */
function instantClock(maxDelayMs = Number.POSITIVE_INFINITY): Clock {
  let elapsedMs = 0;
  let count = 0;
  return {
    now: () => nowMs + elapsedMs,
    monotonicMs: () => elapsedMs,
    schedule(delayMs, callback) {
      let isPending = delayMs <= maxDelayMs;
      // A loop of timers, such as a lock's renewal, must not starve work that waits for the event loop.
      const turn = ++count % 1000 === 0 ? new Promise((resolve) => setImmediate(resolve)) : Promise.resolve();
      void turn.then(() => {
        if (!isPending) return;
        elapsedMs += delayMs;
        callback();
      });
      return {
        cancel: () => {
          isPending = false;
        },
      };
    },
  };
}

function memoryDisk(files: Readonly<Record<string, string>>, writtenFiles: Record<string, string>): Disk {
  const notFoundError = (path: string) => new DiskError("read", path, "ENOENT");
  const unsupported = () => Promise.reject(new Error("the command line only reads and replaces files"));
  return {
    open: unsupported,
    writeFileAtomic: async (path, bytes) => {
      writtenFiles[path] = new TextDecoder().decode(bytes);
    },
    makeDirectory: async () => undefined,
    rename: unsupported,
    remove: unsupported,
    syncDirectory: unsupported,
    readFile: async (path) => {
      const text = files[path];
      if (text === undefined) throw notFoundError(path);
      return new TextEncoder().encode(text);
    },
    exists: async (path) => files[path] !== undefined,
    list: async (path) => {
      if (files[path] !== undefined) throw new DiskError("list", path, "ENOTDIR");
      const filesInDirectory = Object.keys(files).filter((file) => file.startsWith(`${path}/`));
      if (filesInDirectory.length === 0) throw notFoundError(path);
      return [...new Set(filesInDirectory.map((file) => file.slice(path.length + 1).split("/")[0] ?? ""))].sort();
    },
  };
}

const kubeconfig = JSON.stringify({
  "current-context": "boat",
  contexts: [{ name: "boat", context: { cluster: "c", user: "u" } }],
  clusters: [{ name: "c", cluster: { server: "https://boat:6443" } }],
  users: [{ name: "u", user: { token: "secret-token" } }],
});

export interface CliTestOptions {
  readonly respond?: Responder;
  readonly files?: Readonly<Record<string, string>>;
  readonly input?: string;
  /** Whether standard input and output are a terminal. */
  readonly terminal?: boolean;
  readonly webSocket?: (url: string) => WebSocketClientConnection;
  readonly uninstall?: CliEnv["uninstall"];
  /** Simulates the user's editor: returns the edited text. */
  readonly edit?: (text: string, command: string) => string;
  readonly httpRelay?: CliEnv["httpRelay"];
  readonly httpServer?: CliEnv["httpServer"];
  readonly diffTool?: CliEnv["diffTool"];
  readonly tcpServer?: CliEnv["tcpServer"];
  /** Replaces the default environment, which sets only KUBECONFIG. */
  readonly environment?: CliEnv["environment"];
  /**
   * Timers with a longer delay never fire. Set this to keep a timeout from expiring, because by default the fake clock
   * fires every timer immediately.
   */
  readonly maxTimerMs?: number;
  readonly isClient?: boolean;
  readonly runningNodeDataDir?: string;
  readonly serviceAgeMs?: number | undefined;
  readonly localFiles?: CliEnv["files"];
  readonly hostInspector?: CliEnv["hostInspector"];
  readonly loadSwapFile?: NonNullable<CliEnv["loadSwapFile"]>;
  readonly commandRunner?: CliEnv["commandRunner"];
}

/** Runs one command line to completion. */
export async function wherry(argv: readonly string[], options: CliTestOptions = {}): Promise<CliResult> {
  const { respond = () => undefined, files = {}, input = "", terminal: isTerminal = false } = options;
  const requests: RecordedRequest[] = [];
  const writtenFiles: Record<string, string> = {};
  let out = "";
  let err = "";
  const text = (bytes: string | Uint8Array) => (typeof bytes === "string" ? bytes : new TextDecoder().decode(bytes));
  const terminal: Terminal = {
    write: async (bytes) => {
      out += text(bytes);
    },
    writeError: async (bytes) => {
      err += text(bytes);
    },
    outputIsTerminal: isTerminal,
    inputIsTerminal: isTerminal,
    async *input() {
      if (input !== "") yield new TextEncoder().encode(input);
    },
    size: () => (isTerminal ? { columns: 120, rows: 40 } : undefined),
    onResize: () => () => undefined,
    setRaw: () => undefined,
  };
  const httpClient: HttpClient = {
    fetch: async (url, init = {}) => {
      const { host, pathname, search } = new URL(url);
      const request: RecordedRequest = {
        server: host,
        method: init.method ?? "GET",
        path: pathname + decodeURIComponent(search),
        headers: new Headers(init.headers),
        body: typeof init.body === "string" ? JSON.parse(init.body) : undefined,
        tls: init.tls,
      };
      requests.push(request);
      const result = respond(request);
      if (result instanceof Response) return result;
      if (result !== undefined) return Response.json(result, { status: request.method === "POST" ? 201 : 200 });
      const [, resource = "", name = ""] = /\/([a-z]+)\/([^/?]+)$/.exec(pathname) ?? [];
      return Response.json(notFound({ group: "", plural: resource }, name).toStatus(), { status: 404 });
    },
  };
  const clock = instantClock(options.maxTimerMs);
  const code = await runCommandLine(argv, {
    clock,
    disk: memoryDisk({ "/home/me/config": kubeconfig, ...files }, writtenFiles),
    random: new SeededRandom(1),
    pki: new SimulatedPki(clock),
    isClient: options.isClient ?? false,
    terminal,
    httpClient,
    webSocketClient: {
      connect: async (url) => {
        if (options.webSocket === undefined) throw new Error("no WebSocket here");
        return options.webSocket(url);
      },
    },
    httpRelay: options.httpRelay ?? { send: () => Promise.reject(new Error("no network here")) },
    httpServer: options.httpServer ?? { listen: () => Promise.reject(new Error("no network here")) },
    editor: {
      edit: async (command, text) => ({
        text: options.edit?.(text, command) ?? text,
        path: "/tmp/edited.yaml",
        remove: async () => undefined,
      }),
    },
    diffTool: options.diffTool ?? { compare: () => Promise.reject(new Error("no programs here")) },
    tcpServer: options.tcpServer ?? { listen: () => Promise.reject(new Error("no network here")) },
    files: options.localFiles ?? {
      kindOf: async () => undefined,
      async *walk() {},
      write: () => Promise.reject(new Error("no files here")),
      link: () => Promise.reject(new Error("no files here")),
      removeLink: () => Promise.reject(new Error("no files here")),
      makeDirectory: () => Promise.reject(new Error("no files here")),
    },
    hostInspector: options.hostInspector ?? {
      inspect: () => Promise.reject(new Error("no host here")),
      run: () => Promise.reject(new Error("no programs here")),
    },
    ...(options.loadSwapFile && { loadSwapFile: options.loadSwapFile }),
    commandRunner: options.commandRunner ?? {
      start: () => {
        throw new Error("no programs here");
      },
    },
    environment: options.environment ?? { KUBECONFIG: "/home/me/config" },
    serviceAgeMs: async () => options.serviceAgeMs,
    runningNodeDataDir: async () => options.runningNodeDataDir,
    workingDirectory: "/home/me",
    version: "0.1.0",
    uninstall: options.uninstall ?? { list: async () => [], remove: async () => undefined },
  });
  return { code, out, err, requests, writtenFiles };
}
