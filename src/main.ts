/**
 * Dispatches the command line. Modules load on demand, so that `wherry up` does not load the client commands, and
 * client commands do not load the server.
 */
import { createTextLog, exitWith, type NodeHost, runCli } from "./command_line.ts";
import { version } from "./server/version.ts";

const [command, ...args] = process.argv.slice(2);

async function run(): Promise<number> {
  switch (command) {
    case "up":
      return (await import("./server/process/up.ts")).up(args, version);
    case "witness":
      // A witness is a cluster member that votes but stores no cluster data.
      return (await import("./server/process/witness.ts")).runWitness(args, version);
    case "join":
      return (await import("./server/process/join.ts")).runJoin(args);
    case "relay":
      return runRelayCommand(args);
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
      return (await import("./apps/load/read/real/child.ts")).readFromStandardInput();
    case "log-worker":
      // Hidden: a node runs this command to archive or search its logs.
      await (await import("./health/logs/real/worker.ts")).runLogWorker();
      return 0;
    default:
      return runCli(await nodeHost());
  }
}

/** Starts `relay serve` without the command line's parser, whose modules would double the relay's memory. */
async function runRelayCommand([subcommand, ...flags]: readonly string[]): Promise<number> {
  const { defaultRelayDataDir } = await import("./wherry_api/networking/relay_protocol.ts");
  const dataDir = flags.length === 0 ? defaultRelayDataDir : /^--data-dir[=\0]([^\0]+)$/.exec(flags.join("\0"))?.[1];
  if (subcommand !== "serve" || dataDir === undefined) return runCli(await nodeHost());
  await (await openRelayHost(dataDir)).serve();
  return 0;
}

async function openRelayHost(dataDir: string) {
  const sockets = await (await import("./proxy/dataplane/http/transport/load_socket_provider.ts")).loadSocketProvider();
  const log = await createTextLog("info");
  sockets.onInternalError((error) => log.error("reset a connection after an internal error", { error: String(error) }));
  return (await import("./relay/real/host.ts")).relayHost({ dataDir, version, sockets, log });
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

/** What commands can do with a node on this host. The client has none of it. */
async function nodeHost(): Promise<NodeHost> {
  return {
    restic: (await import("./data/volumes/backup/real/lazy_restic.ts")).lazyRestic(),
    hostRoutes: async () => (await import("./env/real/host/inspector.ts")).readHostRoutes(),
    inspectHost: async (options) => (await import("./env/real/host/inspector.ts")).realHostInspector.inspect(options),
    isNodeLockHeld: async () => (await import("./server/process/host.ts")).isNodeLockHeld(),
    runningNodeDataDir: async () => (await import("./server/process/host.ts")).runningNodeDataDir(),
    serviceAgeMs: async () => (await import("./server/process/host.ts")).serviceAgeMs(),
    isServiceWaitingForNetwork: async () => (await import("./server/process/host.ts")).isServiceWaitingForNetwork(),
    listeningPorts: async () => (await import("./env/real/net/listening_ports.ts")).readListeningPorts(),
    dockerUserRules: async () => (await import("./env/real/net/iptables.ts")).dockerUserRules(),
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
    loadSwapFile: async () => new (await import("./server/process/swap_file.ts")).HostSwapFile(),
    openRelayHost,
    uninstall: {
      list: async (node) => (await import("./server/process/uninstall.ts")).describeHostRemoval(node),
      remove: async (node, print) => (await import("./server/process/uninstall.ts")).uninstallFromHost(node, print),
    },
  };
}

await exitWith(run());
