import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Forwarder } from "../../dns/forwarder.ts";
import { Resolver, type ResolverOptions } from "../../dns/resolver.ts";
import { type Clock, sleep, withinTime } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { cachedInterfaces } from "../../env/real/net/interfaces.ts";
import { requestsDirectoryName } from "../../wherry_api/metrics/request_files.ts";
import type { Flush } from "../flushes.ts";
import type { ProxyState } from "../state.ts";
import { type Hello, heartbeatIntervalMs, protocolVersion, type Request } from "./control/protocol.ts";
import { serveControl } from "./control/server.ts";
import { applyStateChange } from "./control/state_change.ts";
import { Dataplane } from "./dataplane.ts";
import { ProxyDirectory } from "./directory.ts";
import { upstreamExchange } from "./dns/upstream.ts";
import { loadSocketProvider } from "./http/transport/load_socket_provider.ts";
import { type HostNetwork, LinuxNetwork } from "./nftables/host_network.ts";
import { PrivatePorts } from "./private_ports.ts";
import type { SharedBudget } from "./relay/shared_budget.ts";
import type { ThreadRelays } from "./relay/thread/thread_relays.ts";
import { bunUdp, nodeUdp } from "./relay/udp_sockets.ts";
import { takeOverFromOriginalProxy } from "./takeover.ts";

export interface ProxyProcessOptions {
  /**
   * The absolute path of the directory for the proxy's state, logs and control socket. It is created if it does not
   * exist.
   */
  readonly directory: string;
  /** The version of the executable. */
  readonly version: string;
  /**
   * The path of the executable's entry point, used to start the forwarding thread (relay/thread/DESIGN.md). If it is
   * absent, no thread is started.
   */
  readonly entry?: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** The host's current DNS servers, which resolve names outside the cluster. */
  readonly dnsServers: ResolverOptions["servers"];
  /**
   * Aborted on SIGTERM. The proxy then exits immediately, and leaves its rules and state.json for the next proxy
   * process.
   */
  readonly signal?: AbortSignal;
  /** A substitute for the host's network configuration, for tests that run without root. */
  readonly network?: HostNetwork;
  /** The host-local address that the proxy's sockets bind to. nftables redirects Service traffic to these sockets. */
  readonly privateAddress?: string;
  /** How often to check for rules and routes that another process has removed. The default is 5 s. */
  readonly restoreIntervalMs?: number;
  /** A substitute for the relay's port 443, for tests that run without root. */
  readonly relayPort?: number;
}

/**
 * How long this proxy keeps accepting connections after its successor has started. The successor needs this time to
 * point the nftables rules at its own sockets.
 */
const handoverMs = 5000;
/** How long this proxy waits for its successor to start, which can take seconds on a slow host. */
const successorTimeoutMs = 20_000;
const followIntervalMs = 500;
const contactTimeoutMs = 3 * heartbeatIntervalMs;

/** Runs the proxy until the process should exit. Throws if the proxy cannot start. */
export async function runProxyProcess(options: ProxyProcessOptions): Promise<void> {
  const { clock, log, version } = options;
  const directory = new ProxyDirectory(options.directory);
  directory.create();
  await takeOverFromOriginalProxy(directory, { clock, log });
  directory.lock(process.pid);
  const isBun = typeof Bun !== "undefined";
  const ports = new PrivatePorts(directory.readPorts());
  const tcp = isBun ? (await import("./relay/tcp_bun.ts")).bunTcp : (await import("./relay/tcp_node.ts")).nodeTcp;
  const udp = isBun ? bunUdp : nodeUdp;
  const dnsForwarder = new Forwarder({ exchange: upstreamExchange(udp, tcp), clock, random: options.random });
  const exitRequested = Promise.withResolvers<void>();
  const exit = new AbortController();
  const exited = exit.signal;
  const { entry } = options;
  let forwardingThread: ThreadRelays | undefined;
  let threadFailure: Error | undefined;
  const startThread = async (budget: SharedBudget, entryPath: string) => {
    const onThreadFailure = (error: Error) => {
      threadFailure = error;
      exitRequested.resolve();
    };
    forwardingThread = await (await import("./relay/thread/thread_relays.ts")).ThreadRelays.start({
      entry: entryPath,
      clock,
      budget,
      onFailure: onThreadFailure,
    });
    return forwardingThread;
  };
  let lastContactMs = Number.NEGATIVE_INFINITY;
  const resolver = new Resolver({ clock, forwarder: dnsForwarder, servers: options.dnsServers });
  const dataplane = new Dataplane({
    tcp,
    udp,
    resolver,
    network: options.network ?? new LinuxNetwork(),
    ports,
    // Loaded lazily, to save memory on nodes without Ingresses.
    loadHttp: async (budget) => {
      const { IngressProxy } = await import("./http/ingress_proxy.ts");
      const socketProvider = await loadSocketProvider();
      const accessLogPath = join(options.directory, "access.log");
      const lookup = (name: string) => resolver.lookup(name);
      const localAddresses = () =>
        Object.values(cachedInterfaces()).flatMap((all = []) => all.map(({ address }) => address));
      // Loaded at the first flush, because it needs node:net.
      let flush: Promise<Flush> | undefined;
      return new IngressProxy({
        async flush(request) {
          flush ??= import("./control/flush_socket.ts").then((one) => one.flushClient(directory.flushSocketPath));
          return (await flush)(request);
        },
        socketProvider,
        clock,
        random: options.random,
        log,
        budget,
        accessLogPath,
        requestLogPath: join(options.directory, requestsDirectoryName),
        lookup,
        localAddresses,
      });
    },
    loadPublicRelay: async (http, budget) =>
      new (await import("./public_relay/relay_client.ts")).RelayClient({
        sockets: await loadSocketProvider(),
        resolve: (await import("../../env/real/net/resolve_host.ts")).resolveHost,
        port: options.relayPort ?? 443,
        apiSocketPath: directory.apiSocketPath,
        hasContact: () => clock.monotonicMs() - lastContactMs < contactTimeoutMs,
        http,
        budget,
        clock,
        log,
      }),
    startThread: isBun && entry !== undefined ? (budget) => startThread(budget, entry) : undefined,
    clock,
    log,
    ...connectionLimits(),
    ...(options.privateAddress === undefined ? {} : { privateAddress: options.privateAddress }),
    ...(options.restoreIntervalMs === undefined ? {} : { restoreIntervalMs: options.restoreIntervalMs }),
  });

  const savedState = directory.readState(log);
  if (savedState !== undefined)
    await dataplane.apply(savedState).catch((error: unknown) => {
      log.error("cannot restore part of the saved state", { error: describeError(error) });
    });

  let isStopping = false;
  let hasHandedOver = false;
  const drainAndExit = async (drainMs: number) => {
    const deadlineMs = clock.monotonicMs() + drainMs;
    while (dataplane.status.connections > 0 && clock.monotonicMs() < deadlineMs) await sleep(clock, 50, options.signal);
    await dataplane.abort();
    exitRequested.resolve();
  };

  /**
   * Waits until the successor has created its control socket, which shows that it is serving. Then waits another
   * `handoverMs`.
   */
  const waitForSuccessor = async () => {
    const deadlineMs = clock.monotonicMs() + successorTimeoutMs;
    do await sleep(clock, 50, options.signal);
    while (!existsSync(directory.socketPath) && clock.monotonicMs() < deadlineMs && !options.signal?.aborted);
    await sleep(clock, handoverMs, options.signal);
  };

  /** A retired proxy gets no state, so it reads from its successor's file what is still published. */
  const followSuccessor = async () => {
    let lastChangeMs: number | undefined;
    while (dataplane.status.publicRelay !== undefined && !exited.aborted) {
      await sleep(clock, followIntervalMs, exited);
      const changeMs = directory.stateChangeMs();
      const state = changeMs === lastChangeMs ? undefined : directory.readState(log);
      lastChangeMs = changeMs;
      if (state !== undefined) dataplane.followPublished(state);
    }
  };

  /** The last requested state, even if parts of it could not be applied. */
  let requestedState: ProxyState | undefined;
  const applyAndSave = async (state: ProxyState, saveState: () => void) => {
    requestedState = state;
    lastContactMs = clock.monotonicMs();
    let failure: unknown;
    await dataplane.apply(state).catch((error: unknown) => {
      failure = error;
    });
    // Save the state even after a failure, so that removed endpoints do not return after a restart.
    saveState();
    const portsToSave = ports.takeEntriesIfChanged();
    if (portsToSave !== undefined) directory.writePorts(portsToSave);
    if (failure !== undefined) throw failure;
    log.debug("state applied", { generation: state.generation, listeners: state.listeners.length });
    return { generation: state.generation };
  };

  const handle = async (request: Request) => {
    switch (request.type) {
      case "heartbeat":
        lastContactMs = clock.monotonicMs();
        return {};
      case "status":
        return { status: dataplane.status };
      case "figures":
        // "figures" is the control protocol's name for the HTTP metrics.
        return { figures: dataplane.httpMetrics };
      case "take-requests":
        return { requests: dataplane.takeRequests() };
      case "answers":
        return { answers: dataplane.pathAnswers(request.query) };
      case "probe":
        return { probed: await dataplane.probe(request.probe) };
      case "apply":
        return applyAndSave(request.state, () => directory.writeState(request.state));
      case "change": {
        const { change } = request;
        if (requestedState === undefined)
          throw new Error("Cannot apply a change: the proxy has no state yet; send the full state");
        const state = applyStateChange(requestedState, change);
        return applyAndSave(state, () => directory.writeChange(change, state));
      }
      case "shutdown":
        if (isStopping) throw new Error("Cannot shut down: a shutdown is already in progress");
        isStopping = true;
        log.info("shutting down", { drainMs: request.drainMs, removeRules: request.removeRules });
        await dataplane.stop({ removeRules: request.removeRules });
        // Start draining only after the response has been sent.
        clock.schedule(0, () => drainAndExit(request.drainMs));
        return {};
      case "retire":
        if (isStopping) throw new Error("Cannot retire: a shutdown is in progress");
        isStopping = true;
        log.info("handing over to a new proxy", { connections: dataplane.status.connections });
        dataplane.stopMaintainingRules();
        // Close the control socket only after the response has been sent.
        clock.schedule(0, () => {
          hasHandedOver = true;
          control.close();
          directory.unlock(process.pid);
        });
        void followSuccessor();
        waitForSuccessor()
          .then(() => dataplane.stop({ removeRules: false }))
          .then(() => drainAndExit(Number.POSITIVE_INFINITY));
        return {};
    }
  };
  const hello: Hello = { protocol: protocolVersion, version, pid: process.pid };
  const control = await serveControl({ path: directory.socketPath, hello, log, handle });
  log.info("proxy started", { ...hello, directory: options.directory, listeners: dataplane.status.listeners });

  options.signal?.addEventListener("abort", () => exitRequested.resolve(), { once: true });
  if (options.signal?.aborted) exitRequested.resolve();
  await exitRequested.promise;
  exit.abort();
  if (!hasHandedOver) {
    control.close();
    directory.unlock(process.pid);
  }
  await dataplane.stop({ removeRules: false });
  await dataplane.abort();
  await withinTime(clock, 1000, dataplane.flushLog());
  await forwardingThread?.shutDown();
  if (threadFailure !== undefined) throw threadFailure;
  log.info("proxy stopped");
}

/**
 * Derives the limits for connections and UDP flows from the file descriptor limit. Connections may use 70% of the
 * available descriptors, and each connection needs two. UDP flows may use 15%, and each flow needs one. The rest are
 * reserved for listeners, files and child processes.
 */
function connectionLimits(): { maxConnections: number; maxFlows: number } {
  let descriptors = 1024;
  try {
    descriptors = Number(/^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1] ?? 1024);
  } catch {
    // Not Linux: keep the usual POSIX default.
  }
  const availableDescriptors = Math.max(descriptors - 256, 256);
  return { maxConnections: Math.floor(availableDescriptors * 0.35), maxFlows: Math.floor(availableDescriptors * 0.15) };
}
