/**
 * `wherry up`: reads the settings, creates the real I/O implementations and passes them to startServer or startAgent.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parse as parseYaml } from "yaml";
import { isolatedReader } from "../../apps/load/read/real/isolated_reader.ts";
import { protectExistingEntries, UnusableDirectory } from "../../cluster/installation/data_directory.ts";
import { defaultDockerHost } from "../../cluster/installation/local_node.ts";
import { nodeService } from "../../cluster/installation/service.ts";
import { containsNode } from "../../cluster/installation/service_setup.ts";
import { installationOfProcess } from "../../cluster/upgrade/real/this_process.ts";
import { restoredSettingsFile } from "../../data/backup/restored_settings.ts";
import { realLayers } from "../../data/files/node/real/layers.ts";
import { dockerFreezer } from "../../data/volumes/backup/real/freezer.ts";
import { lazyRestic } from "../../data/volumes/backup/real/lazy_restic.ts";
import { GuardProcess, guardDirectory } from "../../data/volumes/fencing/real/guard_process.ts";
import { findWatchdogProblem, prepareWatchdog } from "../../data/volumes/fencing/real/watchdog.ts";
import { BtrfsPool } from "../../data/volumes/pool/real/btrfs_pool.ts";
import { realRestoreFiles } from "../../data/volumes/restore/real/files.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { realClock } from "../../env/real/clock.ts";
import { realEnv } from "../../env/real/env.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { realDiskStats } from "../../env/real/fs/disk_stats.ts";
import { isolateOutsidePaths } from "../../env/real/fs/isolation/isolate.ts";
import { watchMountTable } from "../../env/real/fs/mount_table.ts";
import { realPodFiles } from "../../env/real/fs/pod_files.ts";
import { realVolumeDirectories } from "../../env/real/fs/volume_directories.ts";
import { realCommandRunner } from "../../env/real/host/command_runner.ts";
import { readHostInfo } from "../../env/real/host/host_info.ts";
import { releaseMemoryWhenIdle } from "../../env/real/host/idle_memory.ts";
import { readHostRoutes, realHostInspector } from "../../env/real/host/inspector.ts";
import { delayJitDuringStartup } from "../../env/real/host/jit_delay.ts";
import { realKernelFiles } from "../../env/real/host/kernel_files.ts";
import { keepDaemonsResident } from "../../env/real/host/resident_daemons.ts";
import { createShutdownInhibitor } from "../../env/real/host/shutdown_inhibitor.ts";
import { transferGarbageCollector } from "../../env/real/host/transfer_garbage.ts";
import { isHostShuttingDown, orderUnitsForShutdown } from "../../env/real/host/unit_order.ts";
import { resolveIpv4, sourceAddressTo } from "../../env/real/net/host_routing.ts";
import { cachedInterfaces } from "../../env/real/net/interfaces.ts";
import { hostIpv6Addresses } from "../../env/real/net/ipv6_addresses.ts";
import { addHostLocalNodeIp, hasWaitedForDhcp } from "../../env/real/net/ipv6_only_host.ts";
import { readListeningPorts } from "../../env/real/net/listening_ports.ts";
import { hostAddresses, hostNetworks, LoadBalancerAddresses } from "../../env/real/net/load_balancer_addresses.ts";
import { NetnsDialer } from "../../env/real/net/netns_dialer.ts";
import { createPluginSockets } from "../../env/real/net/plugin_sockets.ts";
import { realDialer } from "../../env/real/net/pod_dialer.ts";
import { caaRecordsOf, publicAddressesOf } from "../../env/real/net/public_addresses.ts";
import { RealNodeLogs } from "../../health/logs/real/node_logs.ts";
import { hostLocalNodeIp } from "../../lib/node_ipv6.ts";
import { DockerConnection } from "../../node/docker/real/connection.ts";
import { createDockerRuntime } from "../../node/docker/real/runtime.ts";
import { dockerVolumes } from "../../node/image_volumes/docker_volumes.ts";
import { wireguard } from "../../node/network/node_paths.ts";
import { hostIpv6Reader } from "../../node/network/real/host_ipv6.ts";
import { createPodNetwork } from "../../node/network/real/pod_network.ts";
import { findWireguardProblem } from "../../node/network/real/wireguard_support.ts";
import { KernelForks } from "../../policy/real/kernel_forks.ts";
import { KernelLinkLocal } from "../../policy/real/kernel_link_local.ts";
import { KernelPolicies } from "../../policy/real/kernel_policies.ts";
import { enableFlowAccounting, readKernelFlows } from "../../proxy/dataplane/conntrack/flow_stats.ts";
import { connectProxy } from "../../proxy/dataplane/control/spawn.ts";
import { defaultPrivateAddress } from "../../proxy/dataplane/nftables/host_network.ts";
import { systemdMarkerPath } from "../../proxy/dataplane/systemd_scope.ts";
import { manifestsDirectoryOf } from "../../wherry_api/cluster/manifests_report.ts";
import { requestsDirectoryName } from "../../wherry_api/metrics/request_files.ts";
import { podsCgroupLimitsOf } from "../config/capacity_flags.ts";
import type { Config } from "../config/config.ts";
import { type ConfigSources, readConfig } from "../config/read_config.ts";
import { readRestoredSettings } from "../config/restore_flags.ts";
import { ConfigError, givenSettings, serverHelp } from "../config/settings.ts";
import { upCommand } from "../config/up_command.ts";
import { upgradeBlockedReason } from "../config/upgrade_flags.ts";
import { linkWithFallbackAddresses } from "../members/fallback_addresses.ts";
import { JoinError, requestJoinSettings } from "../members/join.ts";
import type { Server } from "../running_server.ts";
import {
  DataDirectoryInUse,
  defaultRouteAddress,
  hostAddress,
  hostName,
  lockDataDirectory,
  lockNetwork,
  makePrivate,
  NetworkInUse,
  resolvePath,
  waitForAddress,
  waitForAddressChange,
  waitForDefaultRoute,
  waitForNetwork,
} from "./host.ts";
import { checkHost, creationRefusal, logFindings, withAgentRanges } from "./host_checks.ts";
import { recordStart } from "./installation.ts";
import { keptNodeName, saveNodeName } from "./node_name.ts";
import { type NodeSetup, readNodeSetup } from "./node_setup.ts";
import { readMemberAddresses, withAddressForPeers } from "./peer_address.ts";
import { atPrivateAddress, savePrivateAddress, waitForPrivateAddress, withPrivateAddress } from "./private_address.ts";
import { findPublicJoinProblem, openPublicJoin } from "./public_join.ts";

/**
 * Runs a node until SIGTERM or SIGINT. Resolves with the exit code: 0 after a signal, 2 if a restart with the same
 * settings and data directory would fail again, and 1 for any other failure.
 */
export async function up(argv: readonly string[], version: string): Promise<number> {
  const print = (line: string) => void process.stderr.write(`${line}\n`);
  if (argv.includes("--help") || argv.includes("-h")) {
    process.stdout.write(serverHelp(upCommand, process.stdout.columns));
    return 0;
  }
  delayJitDuringStartup(realClock);
  const processSources = {
    argv,
    environment: process.env,
    readYaml: (path: string) => parseYaml(readFileSync(path, "utf8")),
    hostName,
    hostAddress,
    hasWaitedForDhcp,
  };
  const peerHost = { disk: realDisk, defaultRouteAddress, hostAddresses, hostNetworks };
  let config: Config;
  let setup: NodeSetup;
  let sources: ConfigSources;
  try {
    const host = { disk: realDisk, executable: process.execPath, resolvePath };
    setup = await readNodeSetup({ ...host, kind: nodeService, command: upCommand, sources: processSources });
    sources = { ...processSources, inherited: setup.inherited };
    config = await waitForAddress(() => withAddressForPeers(peerHost, readConfig(sources)), realClock, print);
    const warning = await protectExistingEntries(realDisk, config.dataDir);
    if (warning !== undefined) print(`warning: ${warning}`);
  } catch (error) {
    if (!(error instanceof ConfigError || error instanceof UnusableDirectory)) throw error;
    print(`error: ${error.message}`);
    return 2;
  }
  const startProblem = await setup.findStartProblem(config);
  if (startProblem !== undefined) {
    print(`error: ${startProblem}`);
    // Exit with 1 so that systemd tries again, which it does not after exit code 2. The problem may be temporary, such
    // as a data disk that is not mounted yet.
    return 1;
  }

  const touchesNetwork = !(config.disable.includes("kubelet") && config.disable.includes("proxy"));
  const findingsBeforeCreation =
    touchesNetwork && (await createsCluster(config))
      ? await checkHost(realHostInspector, config).catch(() => undefined)
      : undefined;
  const refusal = creationRefusal(findingsBeforeCreation ?? []);
  if (refusal !== undefined) {
    print(`error: ${refusal}`);
    return 2;
  }

  const env = realEnv({ logLevel: config.logLevel, logFormat: config.logFormat });
  const { server: joinedServer = "", token } = config;
  const publicJoinProblem = await findPublicJoinProblem(config, {
    disk: realDisk,
    hostAddresses,
    resolveIpv4,
    sourceAddressTo,
    findWireguardProblem,
    // The join itself reports a rejection.
    prepareJoin: (request) =>
      requestJoinSettings({ ...request, server: joinedServer, token }, env, new AbortController().signal).catch(
        (error: unknown) => {
          if (error instanceof JoinError) return undefined;
          throw error;
        },
      ),
  });
  if (publicJoinProblem !== undefined) {
    print(`error: ${publicJoinProblem}`);
    return 2;
  }

  // Manages in-place upgrades of this node's executable.
  const installation = installationOfProcess({
    dataDir: config.dataDir,
    version,
    print,
    lock: lockDataDirectory,
    whyUpgradeForbidden: (isCompiled) => upgradeBlockedReason(config, isCompiled),
  });
  const exitCode = await installation.beforeStart();
  if (exitCode !== undefined) return exitCode;

  const unlockCallbacks: (() => Promise<void>)[] = [];
  const unlock = async () => {
    for (const release of unlockCallbacks.reverse()) await release();
  };
  try {
    unlockCallbacks.push(await lockDataDirectory(config.dataDir));
    // Manifests may hold Secrets.
    await makePrivate(manifestsDirectoryOf(config.dataDir));
    // Allow only one node per network namespace, because two nodes would share one bridge and one set of packet rules.
    // If both the kubelet and the proxy are disabled, the node does not touch the network and needs no lock.
    if (touchesNetwork) {
      unlockCallbacks.push(await lockNetwork(config.dataDir));
      // On Deno, the proxy process would inherit the lock's socket, and no node could start again.
      if ("Deno" in globalThis) await (await import("../../env/real/net/libc.ts")).closeAllOnExec();
      await enableFlowAccounting();
    }
  } catch (error) {
    await unlock();
    if (!(error instanceof DataDirectoryInUse || error instanceof NetworkInUse)) throw error;
    print(`error: ${error.message}`);
    return 1;
  }

  try {
    const code = await restoreIfEmpty(config, env);
    if (code !== 0) {
      await unlock();
      return code;
    }
    const defaults = {
      ...(await readRestoredSettings(env.disk, config.dataDir)),
      "node-name": await keptNodeName(env, config.dataDir, config.nodeName),
    };
    config = await waitForAddress(
      () => withAddressForPeers(peerHost, readConfig({ ...sources, defaults })),
      realClock,
      print,
    );
  } catch (error) {
    await unlock();
    print(`error: ${describeError(error)}`);
    return exitCodeOf(error);
  }

  // For a cluster that exists, the checks neither delay the start nor fail it.
  const warnAboutHost = () =>
    withAgentRanges(env.disk, config)
      .then((checked) => findingsBeforeCreation ?? checkHost(realHostInspector, checked))
      .then(
        (findings) => logFindings(findings, env.log.with({ area: "host" })),
        (error: unknown) => env.log.debug("cannot check the host", { error: describeError(error) }),
      );
  if (touchesNetwork && !config.agent) void warnAboutHost();
  if (touchesNetwork && existsSync(systemdMarkerPath))
    void orderUnitsForShutdown().catch((error: unknown) =>
      env.log.warn("cannot order systemd's units; requests may fail while this host shuts down", {
        error: describeError(error),
      }),
    );
  keepDaemonsResident(/* runsPods */ touchesNetwork, env.clock, env.log.with({ area: "host" }));
  await setup.beforeStart(config, env.log);
  await recordStart(
    {
      dataDir: config.dataDir,
      role: config.agent ? "agent" : "server",
      executable: process.execPath,
      version,
      settings: {
        ...givenSettings(upCommand, sources),
        ...(config.dockerHost && { "docker-host": config.dockerHost }),
      },
    },
    env,
  );

  const defaultAddress = config.nodeIp;
  try {
    config = await withPrivateAddress(config, { ...env, hostAddresses, resolveIpv4, sourceAddressTo });
  } catch (error) {
    await unlock();
    print(`error: ${describeError(error)}`);
    return exitCodeOf(error);
  }
  const publicJoin = await openPublicJoin(config, env.disk);
  let isOnPrivateAddress = config.nodeIp !== defaultAddress;
  // Resolves if a host joins this server through a private address, or if that address returns late. It then
  // becomes the node IP.
  const move = Promise.withResolvers<{ readonly privateAddress: string }>();
  void waitForPrivateAddress(config, { ...env, hostAddresses }).then((privateAddress) =>
    move.resolve({ privateAddress }),
  );

  await watchMountTable();
  // The helpers must run this very executable, also after an upgrade has replaced its file.
  isolateOutsidePaths(config.dataDir, { ...selfCommand("file-helper"), executable: `/proc/${process.pid}/exe` });
  // "inner-door" is the subcommand of the helper process that opens connections inside a pod's network namespace.
  const netnsDialer = new NetnsDialer(selfCommand("inner-door"));
  releaseMemoryWhenIdle(env.clock);
  const exit = Promise.withResolvers<number>();
  for (const signal of ["SIGTERM", "SIGINT"] as const)
    process.on(signal, () => {
      installation.cancelRestart();
      exit.resolve(0);
    });
  void installation.shutdownRequested.then(exit.resolve);
  // Keep running if the terminal closes, or if the reader of the log exits.
  process.on("SIGHUP", () => {});
  for (const output of [process.stdout, process.stderr]) output.on("error", () => {});
  process.on("unhandledRejection", (error) => {
    env.log.error("unhandled promise rejection, shutting down; this is a bug in Wherry", {
      error: describeError(error),
    });
    exit.resolve(1);
  });

  const addressManager = new LoadBalancerAddresses(env.log.with({ area: "load-balancer" }));
  const podNetwork = createPodNetwork(
    env.log.with({ area: "pod-network" }),
    defaultPrivateAddress,
    join(config.dataDir, "wireguard.key"),
  );
  const { watchdogDevice } = config;
  // The guard is a helper process that freezes pods with replicated volumes while this node is cut off from its
  // cluster.
  const guard = new GuardProcess({
    directory: guardDirectory(config.dataDir),
    watchdog: watchdogDevice === "none" ? undefined : () => prepareWatchdog(watchdogDevice),
    usesSystemd: existsSync(systemdMarkerPath),
    clock: env.clock,
    log: env.log.with({ area: "fencing" }),
  });
  const dockerHost = config.dockerHost ?? defaultDockerHost;
  // Import the modules dynamically, so that an agent does not load the code of the API server and the store.
  const startNode = config.agent
    ? (await import("../agent/agent.ts")).startAgent
    : (await import("../server.ts")).startServer;
  const start = (currentConfig: Config): Promise<Server> =>
    startNode(currentConfig, {
      ...env,
      peers: linkWithFallbackAddresses(env.peers, config),
      version,
      consoleApp: async () =>
        (await import("../../console/app_files.ts")).builtApp ?? (await import("./bundled_console.ts")).bundleConsole(),
      containerRuntime: (clusterUid) =>
        createDockerRuntime({
          dockerHost,
          clusterUid,
          dataDir: config.dataDir,
          getAllPodsLimits: async () => podsCgroupLimitsOf(config.node, await readHostInfo(config.dataDir)),
          clock: env.clock,
          log: env.log.with({ area: "docker" }),
        }),
      dockerVolumes: (clusterUid) => dockerVolumes(new DockerConnection(dockerHost, env.clock), clusterUid),
      installation,
      podNetwork,
      publicJoin,
      restic: lazyRestic({ cacheDirectory: join(config.dataDir, "restic-cache") }),
      freezer: dockerFreezer({
        dockerHost,
        clock: env.clock,
        statePath: join(config.dataDir, "frozen-containers.json"),
        thawCommand: selfCommand("thaw-containers"),
      }),
      loadGit: async () =>
        (await import("../../apps/sources/git/real/host_git.ts")).hostGit({ environment: process.env }),
      loadBuilderHost: async () => {
        const { dockerBuilderHost } = await import("../../apps/builds/node/real/docker_builder.ts");
        return dockerBuilderHost({ dockerHost, dataDir: config.dataDir, clock: env.clock });
      },
      loadReplayContainers: async () => {
        const { dockerReplayContainers } = await import("../../data/volumes/wal/replay/real/containers.ts");
        return dockerReplayContainers(new DockerConnection(dockerHost, env.clock), env.clock, config.dataDir);
      },
      collectTransferGarbage: transferGarbageCollector(),
      commandRunner: realCommandRunner,
      restoreFiles: realRestoreFiles,
      layers: realLayers,
      loadVolumeWriter: async () => (await import("../../data/files/restore/real/volume_writer.ts")).volumeWriter,
      readDeployInput: isolatedReader({ ...selfCommand("read-deploy-input"), clock: env.clock }),
      nodeLogs: new RealNodeLogs({
        ...selfCommand("log-worker"),
        directory: join(config.dataDir, "app-logs"),
        requestsDirectory: join(config.dataDir, "proxy", requestsDirectoryName),
        maxBytes: config.logsMaxSizeMb * 2 ** 20,
        clock: env.clock,
        log: env.log.with({ area: "logs" }),
      }),
      addressManager,
      openFloatingAddress: async (address) =>
        (await import("../../env/real/net/floating_address.ts")).FloatingAddress.open(address, env.clock, env.log),
      guard,
      ...(watchdogDevice !== "none" && { findWatchdogProblem: () => findWatchdogProblem(watchdogDevice) }),
      moveToPrivateAddress: (privateAddress) => move.resolve({ privateAddress }),
      policyFirewall: new KernelPolicies((addresses) => podNetwork.restrictIpv6(addresses)),
      forkFirewall: new KernelForks(),
      linkLocalFirewall: new KernelLinkLocal(),
      shutdownInhibitor: createShutdownInhibitor({ clock: env.clock, log: env.log.with({ area: "power" }) }),
      isHostShuttingDown,
      podFiles: realPodFiles,
      plugins: createPluginSockets(env),
      pool: new BtrfsPool({ dataDir: config.dataDir, poolPath: config.volumePoolPath }),
      dialer: {
        ...realDialer,
        callGrpc: async (...call) => (await import("../../env/real/net/grpc_call.ts")).callGrpc(...call),
        connectInNetns: (...target) => netnsDialer.connect(...target),
      },
      storageDirectories: realVolumeDirectories,
      loadDirectoryCopier: async () =>
        (await import("../../data/volumes/move/real/directory_copier.ts")).realDirectoryCopier,
      webSocketClient: {
        // Loaded on first use, for the logs and streams of pods on other nodes.
        connect: async (url, options) =>
          (await import("../../env/real/http/websocket_client.ts")).realWebSocketClient.connect(url, options),
      },
      readHostInfo: () => readHostInfo(config.dataDir),
      kernelFiles: realKernelFiles,
      diskStats: realDiskStats,
      listeningPorts: () => readListeningPorts(wireguard),
      readFlows: readKernelFlows,
      hostRoutes: readHostRoutes,
      localNetworks: hostNetworks,
      localAddresses: hostAddresses,
      localIpv6Addresses: hostIpv6Addresses,
      closedToIpv6: () => podNetwork.closedToIpv6(),
      hostIpv6: hostIpv6Reader(env.clock),
      resolveHost: publicAddressesOf,
      resolveCaa: caaRecordsOf,
      lego: async (...run) => (await import("../../control/ingress/acme/real/lego.ts")).realLego(env.pki)(...run),
      openEtcdStore: async (options) => (await import("../../store/etcd/client/store.ts")).openEtcdStore(options),
      startEtcdServer: async (options) => (await import("../../store/etcd/server/server.ts")).startEtcdServer(options),
      connectProxy: () =>
        connectProxy({
          directory: join(config.dataDir, "proxy"),
          ...selfCommand("data-plane"),
          version,
          systemd: existsSync(systemdMarkerPath),
          clock: env.clock,
          log: env.log.with({ area: "proxy" }),
        }),
      onFatalError: (error) => {
        env.log.error("fatal error, shutting down the node", { error: describeError(error) });
        exit.resolve(exitCodeOf(error));
      },
    });
  let server: Server | undefined;
  let guessedIp: string | undefined;
  try {
    // If the node IP changes, restart the server in this process. Pods, rules and proxied connections are unaffected.
    for (let currentConfig = config; ;) {
      const isHostLocal = currentConfig.nodeIp === hostLocalNodeIp;
      const hadIpv6 = hostIpv6Addresses().length > 0;
      const starting = start(isHostLocal && touchesNetwork ? await prepareHostLocal(currentConfig) : currentConfig);
      // If a signal arrives while the start hangs, abandon the start. It needs no cleanup.
      starting.catch(() => undefined);
      const serverOrExitCode = await Promise.race([starting, exit.promise]);
      if (typeof serverOrExitCode === "number") return serverOrExitCode;
      server = serverOrExitCode;
      await saveNodeName(env, config.dataDir, config.nodeName);
      await setup.afterStart(config, env.log);
      if (config.agent) void warnAboutHost();
      serverOrExitCode.ready.then(
        async () => {
          await installation.markReady();
          process.stdout.write(`ready ${serverOrExitCode.url} node=${currentConfig.nodeName}\n`);
        },
        (error) => env.log.debug("the node did not become ready", { error: describeError(error) }),
      );
      const addressChangeOrExit = config.isNodeIpGiven
        ? exit.promise
        : isHostLocal
          ? waitForNetwork(env.clock, { hostAddress, hostIpv6Addresses }, hadIpv6)
          : waitForAddressChange(currentConfig.nodeIp, env.clock, cachedInterfaces, guessedIp);
      const isGuess =
        !config.isNodeIpGiven &&
        !isHostLocal &&
        !isOnPrivateAddress &&
        currentConfig.nodeIp !== defaultRouteAddress() &&
        (await readMemberAddresses(env.disk, config.dataDir)) === undefined;
      if (isGuess) guessedIp = currentConfig.nodeIp;
      const change: number | string | { readonly privateAddress: string } = await Promise.race([
        exit.promise,
        addressChangeOrExit,
        ...(isGuess ? [waitForDefaultRoute(currentConfig.nodeIp, env.clock, defaultRouteAddress)] : []),
        ...(isOnPrivateAddress ? [] : [move.promise]),
      ]);
      if (typeof change === "number") return change;
      const isMove = typeof change !== "string";
      const nodeIp = isMove ? change.privateAddress : change;
      const cause = isMove ? "the nodes use a private network" : "the host's IP address has changed";
      env.log.warn(`${cause}; restarting the server with the new address`, {
        before: currentConfig.nodeIp,
        now: nodeIp,
      });
      isOnPrivateAddress ||= isMove;
      if (isOnPrivateAddress) await savePrivateAddress(env, config.dataDir, nodeIp);
      await serverOrExitCode.stop();
      server = undefined;
      currentConfig = isMove ? atPrivateAddress(currentConfig, nodeIp) : { ...currentConfig, nodeIp };
    }
  } catch (error) {
    print(`error: ${describeError(error)}`);
    return exitCodeOf(error);
  } finally {
    await server?.stop();
    await unlock();
    installation.afterShutdown();
  }
}

/** Adds the node IP to a host without IPv4, and makes its IPv6 address, if any, the default external IP. */
async function prepareHostLocal(config: Config): Promise<Config> {
  await addHostLocalNodeIp();
  const { externalIps = hostIpv6Addresses().slice(0, 1) } = config.node;
  return { ...config, node: { ...config.node, externalIps } };
}

/** With an external etcd, an empty data directory does not show that the cluster is new. */
const createsCluster = async ({ dataDir, agent, server, restoreArguments, datastore }: Config) =>
  !agent && (server ?? restoreArguments ?? datastore) === undefined && !(await containsNode(realDisk, dataDir));

/**
 * Runs `wherry restore` for `--restore`, and returns its exit code. The restore runs in a child process, so that the
 * server does not retain the memory used to decrypt and unpack the backup.
 */
async function restoreIfEmpty(
  { restoreArguments, dataDir, server, localStoragePath }: Config,
  { disk, log }: Env,
): Promise<number> {
  if (restoreArguments === undefined) return 0;
  const { containsStore } = await import("../../store/recovery/recovery.ts");
  if (await containsStore(disk, join(dataDir, "store"))) {
    // Fail if the existing store did not come from a backup. Otherwise the user would think that the restore had
    // succeeded, while the server runs a different, probably empty cluster.
    if (!(await disk.exists(join(dataDir, restoredSettingsFile))))
      throw new ConfigError(
        `--restore never overwrites a cluster, and ${dataDir} has one that was not restored from a backup. Choose an empty --data-dir, or remove --restore`,
      );
    log.info("--restore has no effect, because the data directory was already restored", { dataDir });
    return 0;
  }
  if (server !== undefined)
    throw new ConfigError(
      "--restore cannot be used with --server: restore the first server, and join the others to it",
    );
  const { executable, args } = selfCommand("restore");
  const child = spawn(executable, [...args, ...restoreArguments, `--data-dir=${dataDir}`, "--starting"], {
    // Standard output is reserved for the line that reports readiness.
    stdio: ["inherit", 2, 2],
    env: { ...process.env, WHERRY_DEFAULT_LOCAL_STORAGE_PATH: localStoragePath },
  });
  const stop = () => child.kill();
  const signals = ["SIGTERM", "SIGINT"] as const;
  for (const signal of signals) process.on(signal, stop);
  try {
    const [code] = await once(child, "exit");
    return typeof code === "number" && !child.killed ? code : 1;
  } finally {
    for (const signal of signals) process.off(signal, stop);
  }
}

const exitCodeOf = (error: unknown) => (error instanceof ConfigError ? 2 : 1);

/**
 * Returns the command line that runs this program with the given subcommand, whether it is compiled or runs from source
 * on Bun or Deno.
 */
function selfCommand(command: string): { executable: string; args: string[] } {
  const main = join(fileURLToPath(import.meta.url), "../../../main.ts");
  if (import.meta.url.includes("$bunfs")) return { executable: process.execPath, args: [command] };
  const runtimeArgs =
    "Deno" in globalThis ? ["run", "--allow-all", "--config", join(main, "..", "..", "deno.json")] : [];
  return { executable: process.execPath, args: [...runtimeArgs, main, command] };
}
