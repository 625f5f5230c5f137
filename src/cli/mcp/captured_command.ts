/** Runs a command in this process as if it had its own: without a terminal, and with a Ctrl-C of its own. */
import { ProcessLifetime } from "../../env/process_lifetime.ts";
import { hidesRunsParameter } from "../../wherry_api/access/runs.ts";
import { historyPath } from "../../wherry_api/cluster/event_history.ts";
import { logsPath } from "../../wherry_api/metrics/logs.ts";
import type { CliEnv } from "../cli.ts";

export interface OutputLine {
  readonly stream: "stdout" | "stderr";
  readonly text: string;
}

function withoutRuns(url: string): string {
  const { pathname, search } = new URL(url);
  if (![logsPath, historyPath].some((path) => pathname.endsWith(path))) return url;
  return `${url}${search === "" ? "?" : "&"}${hidesRunsParameter}=true`;
}

/** Resolves to undefined if `interrupted` has acted as Ctrl-C. Nothing of `command` goes on afterwards. */
export async function runCaptured<T>(
  outer: CliEnv,
  interrupted: AbortSignal,
  onLine: (line: OutputLine) => void,
  command: (env: CliEnv) => Promise<T>,
): Promise<T | undefined> {
  if (interrupted.aborted) return undefined;
  const lifetime = new ProcessLifetime();
  const exited = new AbortController();
  const handlers = new Map<() => readonly string[], (() => Promise<unknown>) | undefined>();
  const unfinished = { stdout: "", stderr: "" };
  const writerOf = (stream: OutputLine["stream"]) => {
    const decoder = new TextDecoder();
    return async (chunk: string | Uint8Array) => {
      const added = typeof chunk === "string" ? chunk : decoder.decode(chunk, { stream: true });
      const lines = (unfinished[stream] + added).split("\n");
      unfinished[stream] = lines.pop() ?? "";
      if (!lifetime.hasEnded) for (const text of lines) onLine({ stream, text });
    };
  };
  const env: CliEnv = {
    ...outer,
    isCodingAgent: true,
    clock: { ...outer.clock, ...lifetime.bindClock(outer.clock) },
    terminal: {
      write: writerOf("stdout"),
      writeError: writerOf("stderr"),
      outputIsTerminal: false,
      inputIsTerminal: false,
      size: () => undefined,
      async *input() {},
      onResize: () => () => {},
      setRaw: () => {},
    },
    httpClient: lifetime.bind<CliEnv["httpClient"]>({
      fetch: (url, init = {}) =>
        outer.httpClient.fetch(withoutRuns(url), {
          ...init,
          signal: AbortSignal.any([exited.signal, ...(init.signal ? [init.signal] : [])]),
        }),
    }),
    webSocketClient: lifetime.bind<CliEnv["webSocketClient"]>({
      async connect(url, options) {
        const connection = await outer.webSocketClient.connect(url, options);
        void lifetime.ended.then(() => connection.close(1000));
        return connection;
      },
    }),
    onSignal: () => () => {},
    onInterrupt(notes, finish) {
      handlers.set(notes, finish);
      return () => void handlers.delete(notes);
    },
  };
  const interruption = new Promise((resolve) =>
    interrupted.addEventListener("abort", resolve, { signal: exited.signal }),
  ).then(async () => {
    await Promise.allSettled([...handlers.values()].map((finish) => finish?.()));
    return undefined;
  });
  try {
    return await Promise.race([command(env), interruption]);
  } finally {
    lifetime.end();
    exited.abort();
    for (const stream of ["stdout", "stderr"] as const)
      if (unfinished[stream] !== "") onLine({ stream, text: unfinished[stream] });
  }
}
