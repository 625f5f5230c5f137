/**
 * Dispatches the command line. Modules load on demand, so that `wherry up` does not load the client commands, and
 * client commands do not load the server.
 */
import type { Log, LogLevel } from "./env/log.ts";
import { version } from "./server/version.ts";

const [command, ...args] = process.argv.slice(2);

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
  process.off("SIGINT", exitWithNotes).kill(process.pid, "SIGINT");
}

async function run(): Promise<number> {
  switch (command) {
    case "up":
      return (await import("./server/process/up.ts")).up(args, version);
    case "witness":
      // A witness is a cluster member that votes but stores no cluster data.
      return (await import("./server/process/witness.ts")).runWitness(args, version);
    case "join":
      return (await import("./server/process/join.ts")).runJoin(args);
    case "data-plane":
      return runDataPlaneCommand(args);
    case "relay-thread":
      // Hidden: the entry point of a worker thread that the data plane starts from this file.
      await (await import("./proxy/dataplane/relay/thread/thread_main.ts")).runRelayThread();
      return 0;
    case "thaw-containers":
      return runThawCommand(args);
    case "file-helper":
      // Hidden: `wherry up` runs this command to access a file system that may hang.
      await (await import("./server/process/outside_files.ts")).serveFileCalls();
      return 0;
    case "inner-door":
      return runNetnsHelperCommand(args);
    case "read-deploy-input":
      // Hidden: a server runs this command to parse a user's files without blocking its own event loop.
      return (await import("./apps/deploy/read/real/child.ts")).readFromStandardInput();
    case "log-worker":
      // Hidden: a node runs this command to archive or search its logs.
      await (await import("./health/logs/real/worker.ts")).runLogWorker();
      return 0;
    default:
      return runCli();
  }
}

/**
 * Runs the hidden `data-plane` command, which proxies Service and Ingress traffic. `wherry up` starts it as a separate
 * process, which keeps running after `wherry up` exits.
 */
async function runDataPlaneCommand([flag, directory]: readonly string[]): Promise<number> {
  if (flag !== "--directory" || directory === undefined) {
    process.stderr.write(
      "error: wherry data-plane requires --directory DIR; it is an internal command that wherry up starts\n",
    );
    return 2;
  }
  const { runProxyProcess } = await import("./proxy/dataplane/process.ts");
  const { realClock } = await import("./env/real/clock.ts");
  const shutdown = new AbortController();
  for (const signal of ["SIGTERM", "SIGINT"] as const) process.on(signal, () => shutdown.abort());
  await runProxyProcess({
    directory,
    version,
    entry: import.meta.filename,
    clock: realClock,
    random: (await import("./env/real/random.ts")).realRandom,
    log: await createTextLog("info"),
    dnsServers: (await import("./env/real/net/dns_servers.ts")).hostDnsServers(realClock),
    signal: shutdown.signal,
  });
  return 0;
}

/**
 * Runs the network namespace helper, whose hidden command name is `inner-door`. The helper runs in a pod's network
 * namespace, so that port forwarding can reach the pod's loopback address.
 */
async function runNetnsHelperCommand([path]: readonly string[]): Promise<number> {
  if (path === undefined) {
    process.stderr.write(
      "error: wherry inner-door requires a socket path; it is an internal command that wherry up starts\n",
    );
    return 2;
  }
  const { runNetnsHelper } = await import("./env/real/net/netns_dialer.ts");
  await runNetnsHelper(path, (await import("./env/real/clock.ts")).realClock);
  return 0;
}

/**
 * Runs the hidden `thaw-containers` command, which resumes containers that were frozen for a backup. A watchdog process
 * runs it if Wherry exits or hangs during the backup.
 */
async function runThawCommand([dockerHost, ...containerIds]: readonly string[]): Promise<number> {
  if (dockerHost === undefined) {
    process.stderr.write("error: wherry thaw-containers is an internal command that wherry up starts\n");
    return 2;
  }
  const { thawContainers } = await import("./data/volumes/backup/real/thaw.ts");
  const { realClock: clock } = await import("./env/real/clock.ts");
  await thawContainers({ dockerHost, clock }, containerIds, /* retryForMs */ 24 * 3_600_000);
  return 0;
}

/** Creates a logger that writes text to standard error. */
async function createTextLog(level: LogLevel): Promise<Log> {
  const { realClock } = await import("./env/real/clock.ts");
  const { createLog } = await import("./env/real/log.ts");
  const write = (line: string) => void process.stderr.write(`${line}\n`);
  return createLog({ level, format: "text", clock: realClock, write });
}

async function runCli(): Promise<number> {
  const { runCommandLine } = await import("./cli/run.ts");
  const { realClock } = await import("./env/real/clock.ts");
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
  return runCommandLine(process.argv.slice(2), {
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
    restic: (await import("./data/volumes/backup/real/lazy_restic.ts")).lazyRestic(),
    hostRoutes: async () => (await import("./env/real/host/inspector.ts")).readHostRoutes(),
    hostInspector: {
      inspect: async (options) => (await import("./env/real/host/inspector.ts")).realHostInspector.inspect(options),
      run: async (commandLine) => (await import("./env/real/host/inspector.ts")).realHostInspector.run(commandLine),
    },
    environment: process.env,
    workingDirectory: process.cwd(),
    memoryBytes: (await import("node:os")).totalmem(),
    version,
    isNodeLockHeld: async () => (await import("./server/process/host.ts")).isNodeLockHeld(),
    runningNodeDataDir: async () => (await import("./server/process/host.ts")).runningNodeDataDir(),
    serviceAgeMs: async () => (await import("./server/process/host.ts")).serviceAgeMs(),
    listeningPorts: async () => (await import("./env/real/net/listening_ports.ts")).readListeningPorts(),
    dockerUserRules: async () => (await import("./env/real/net/iptables.ts")).dockerUserRules(),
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
    restoreFiles: {
      list: async (path) => (await import("./data/volumes/restore/real/files.ts")).realRestoreFiles.list(path),
      kindOf: async (path) => (await import("./data/volumes/restore/real/files.ts")).realRestoreFiles.kindOf(path),
      resolve: async (path) => (await import("./data/volumes/restore/real/files.ts")).realRestoreFiles.resolve(path),
      freeBytes: async (path) =>
        (await import("./data/volumes/restore/real/files.ts")).realRestoreFiles.freeBytes(path),
    },
    rollBackLocally: async (dataDir) => {
      const { lockDataDirectory } = await import("./server/process/host.ts");
      return (await import("./cluster/upgrade/real/rollback.ts")).rollBackLocally(dataDir, lockDataDirectory);
    },
    uninstall: {
      list: async (node) => (await import("./server/process/uninstall.ts")).describeHostRemoval(node),
      remove: async (node, print) => (await import("./server/process/uninstall.ts")).uninstallFromHost(node, print),
    },
  });
}

process.exit(
  await run().catch((error: unknown) => {
    process.stderr.write(`error: ${error instanceof Error ? error.message : String(error)}\n`);
    return 1;
  }),
);
