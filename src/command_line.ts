/** Gives the commands their real effects. Both entry points use it: main.ts on a server, and client_main.ts. */
import type { CliEnv } from "./cli/cli.ts";
import type { HostInspector } from "./env/host_inspector.ts";
import type { Log, LogLevel } from "./env/log.ts";
import { version } from "./server/version.ts";

/** The effects that need Linux or the server's code. */
export type NodeHost = Partial<CliEnv> & { readonly inspectHost: HostInspector["inspect"] };

/** What to print if Ctrl-C ends a command, and what to finish before that. */
const interruptionNotes = new Map<() => readonly string[], (() => Promise<unknown>) | undefined>();

async function exitWithNotes(): Promise<void> {
  // A command that handles Ctrl-C itself decides what happens next.
  if (process.listenerCount("SIGINT") > 1) return;
  // A second Ctrl-C ends the process at once.
  process.off("SIGINT", exitWithNotes);
  await Promise.all([...interruptionNotes.values()].map((finish) => finish?.()));
  for (const note of [...interruptionNotes.keys()].flatMap((notes) => notes()))
    process.stderr.write(`\nnote: ${note}\n`);
  // End by the signal, so that a calling script stops too.
  // Windows has no such ending, so it gets the code that a shell would report.
  if (process.platform === "win32") process.exit(130);
  process.off("SIGINT", exitWithNotes).kill(process.pid, "SIGINT");
}

/** Creates a logger that writes text to standard error. */
export async function createTextLog(level: LogLevel): Promise<Log> {
  const { realClock } = await import("./env/real/clock.ts");
  const { createLog } = await import("./env/real/log.ts");
  const write = (line: string) => void process.stderr.write(`${line}\n`);
  return createLog({ level, format: "text", clock: realClock, write });
}

/** Runs the command in the process's arguments. Without `host`, this is the client. */
export async function runCli(host?: NodeHost): Promise<number> {
  const { realClock } = await import("./env/real/clock.ts");
  (await import("./env/real/host/jit_delay.ts")).delayJitDuringStartup(realClock);
  const { runCommandLine } = await import("./cli/program/run.ts");
  const { realDisk } = await import("./env/real/fs/disk.ts");
  const { realLocalFiles } = await import("./env/real/fs/local_files.ts");
  const { realHttpClient } = await import("./env/real/http/client.ts");
  const { realPki } = await import("./env/real/pki/pki.ts");
  const { realRandom } = await import("./env/real/random.ts");
  const { realCommandRunner } = await import("./env/real/host/command_runner.ts");
  const { realTerminal } = await import("./env/real/terminal.ts");
  const { formatError } = await import("./cli/errors.ts");
  // Handle errors that are thrown outside the command's promise chain. Otherwise, the runtime would print a stack trace
  // and source code.
  for (const event of ["uncaughtException", "unhandledRejection"] as const)
    process.on(event, (error: unknown) => {
      process.stderr.write(`${formatError(error)}\n`);
      process.exit(1);
    });
  const env: CliEnv = {
    clock: realClock,
    disk: realDisk,
    random: realRandom,
    pki: realPki(realClock, realRandom),
    terminal: realTerminal(),
    httpClient: realHttpClient,
    webSocketClient: {
      // Only exec and attach load this module.
      connect: async (url, options) =>
        (await import("./env/real/http/websocket_client.ts")).cliWebSocketClient.connect(url, options),
    },
    httpRelay: {
      send: async (request) => (await import("./env/real/http/relay.ts")).cliHttpRelay.send(request),
    },
    httpServer: {
      listen: async (options, handler) => {
        const { realHttpServer } = await import("./env/real/http/server.ts");
        return realHttpServer(await createTextLog("warn")).listen(options, handler);
      },
    },
    editor: {
      edit: async (command, text) => (await import("./env/real/editor.ts")).realEditor.edit(command, text),
    },
    oldestPeerOfArchive: async (path) =>
      (await import("./cluster/upgrade/real/archive_peer.ts")).oldestPeerOfArchive(path),
    diffTool: {
      compare: async (command, live, merged) =>
        (await import("./env/real/diff_tool.ts")).realDiffTool.compare(command, live, merged),
    },
    tcpServer: {
      listen: async (address, port, accept) =>
        (await import("./env/real/net/tcp_server.ts")).realTcpServer.listen(address, port, accept),
    },
    files: realLocalFiles,
    commandRunner: realCommandRunner,
    hostInspector: {
      inspect: host?.inspectHost ?? (() => Promise.reject(new Error("the client cannot inspect a server's host"))),
      run: async (commandLine) => (await import("./env/real/host/shell.ts")).runInShell(commandLine),
    },
    environment: process.env,
    workingDirectory: process.cwd(),
    hostName: async () => (await import("node:os")).hostname(),
    executablePath: process.execPath,
    resolveHost: async (name) => {
      const { lookup } = await import("node:dns/promises");
      return (await lookup(name, { all: true })).map(({ address }) => address);
    },
    memoryBytes: (await import("./env/real/host/total_memory.ts")).totalMemoryBytes(),
    version,
    platform: process.platform,
    umask: process.umask(),
    isClient: host === undefined,
    runningNodeDataDir: async () => undefined,
    ...host,
    onSignal: (signals, callback) => {
      for (const signal of signals) process.on(signal, callback);
      return () => {
        for (const signal of signals) process.off(signal, callback);
      };
    },
    onInterrupt: (notes, finish) => {
      if (interruptionNotes.size === 0) process.prependListener("SIGINT", exitWithNotes);
      interruptionNotes.set(notes, finish);
      return () => {
        if (interruptionNotes.delete(notes) && interruptionNotes.size === 0) process.off("SIGINT", exitWithNotes);
      };
    },
  };
  if (process.platform !== "win32") return runCommandLine(process.argv.slice(2), env);
  // Otherwise, a git.exe in a checkout would run instead of the installed one.
  process.env.NoDefaultCurrentDirectoryInExePath = "1";
  const { onWindows } = await import("./cli/laptop/windows.ts");
  const { restoreArguments } = await import("./cli/laptop/git_bash.ts");
  return runCommandLine(restoreArguments(process.argv.slice(2), process.env), onWindows(env));
}

/** Ends the process with the exit code, or prints the error. */
export async function exitWith(exitCode: Promise<number>): Promise<never> {
  process.exit(
    await exitCode.catch((error: unknown) => {
      process.stderr.write(`error: ${error instanceof Error ? error.message : String(error)}\n`);
      return 1;
    }),
  );
}
