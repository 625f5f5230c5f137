/** A complete node, running the unmodified `startServer` or `startAgent` on a simulated host. */

import type { BuilderHost } from "../apps/builds/node/builder.ts";
import type { Git } from "../apps/sources/git/git.ts";
import { Client } from "../client/client.ts";
import { httpTransport } from "../client/http_transport.ts";
import type { Transport } from "../client/transport.ts";
import type { NodeUpgradeHandler } from "../cluster/upgrade/node_protocol.ts";
import type { AppFiles } from "../console/app_files.ts";
import type { Layers } from "../data/files/node/layers.ts";
import type { Restic } from "../data/volumes/repository/restic.ts";
import type { RestoreFiles } from "../data/volumes/restore/files.ts";
import { sleep, withinTime } from "../env/clock.ts";
import type { CommandRunner } from "../env/command_runner.ts";
import type { Disk } from "../env/disk.ts";
import type { HostRoute } from "../env/host_inspector.ts";
import type { HttpClient, HttpRelay, RawConnection, RelayedRequest, RelayedResponse } from "../env/http.ts";
import { describeError } from "../env/log.ts";
import { ProcessLifetime } from "../env/process_lifetime.ts";
import type { NodeLogs } from "../health/logs/node_logs.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import type { DockerVolumes } from "../node/image_volumes/docker_volumes.ts";
import { startAgent } from "../server/agent/agent.ts";
import type { Config } from "../server/config/config.ts";
import { readConfig } from "../server/config/read_config.ts";
import { type Server, startServer } from "../server/server.ts";
import { version } from "../server/version.ts";
import type { Store } from "../store/store.ts";
import { SimBuilderHost } from "./devices/builder.ts";
import { simDirectoryCopier } from "./devices/directory_copier.ts";
import { SimulatedDisk } from "./devices/disk.ts";
import { SimDocker } from "./devices/docker.ts";
import { SimFreezer } from "./devices/freezer.ts";
import { SimGuard } from "./devices/guard.ts";
import { SimDialer, SimPodFiles, SimShutdownInhibitor, simHostInfo } from "./devices/host.ts";
import { BackupShare, hostDisk } from "./devices/host_disk.ts";
import { createFetchRelay, SimulatedHttp } from "./devices/http.ts";
import { SimDiskStats, SimKernelFiles } from "./devices/kernel_files.ts";
import type { SimLayers } from "./devices/layers.ts";
import { SimLinkLocalFirewall } from "./devices/link_local_firewall.ts";
import { SimAddresses } from "./devices/load_balancer_addresses.ts";
import { type SimulatedHost, SimulatedNetwork } from "./devices/network.ts";
import { SimulatedPki } from "./devices/pki.ts";
import { SimPlugins } from "./devices/plugins.ts";
import { SimPodNetwork } from "./devices/pod_network.ts";
import { SimForkFirewall, SimPolicies } from "./devices/policies.ts";
import { SimPool } from "./devices/pool.ts";
import { SimPostgres } from "./devices/postgres.ts";
import { SimulatedProxy } from "./devices/proxy.ts";
import { connectionPair } from "./devices/raw_connection.ts";
import { SimRestic } from "./devices/restic.ts";
import { SimRestoreFiles } from "./devices/restore_files.ts";
import { SimStorageDirectories } from "./devices/storage_directories.ts";
import { SeededRandom } from "./random.ts";
import type { Simulation } from "./simulation.ts";

export interface SimulatedNodeOptions {
  readonly name?: string;
  /** The network to attach to. By default, a new network is created for the node. */
  readonly sharedNetwork?: SharedNetwork;
  /** Default: 192.0.2.7. */
  readonly address?: string;
  /** Flags of `wherry up`, besides the node's name and address. */
  readonly flags?: readonly string[];
  /** Images that are already on the node. */
  readonly images?: readonly string[];
  /** Images that can be pulled. */
  readonly registry?: readonly string[];
  readonly diskBytes?: number;
  /** The backup share that is mounted at /mnt/backups (default: the share of the node's network). */
  readonly backups?: BackupShare;
}

/** The network that hosts share, for peer connections and for HTTP requests between them. */
export class SharedNetwork {
  readonly network: SimulatedNetwork;
  readonly nodes: SimulatedNode[] = [];
  readonly backups: BackupShare;

  constructor(sim: Simulation) {
    const { clock, trace } = sim;
    this.backups = new BackupShare(new SeededRandom(sim.seed));
    this.network = new SimulatedNetwork({ clock, random: sim.random.fork(), note: (text) => trace.note(text) });
  }

  /** The powered hosts that can exchange packets with `node` in both directions. */
  neighboursOf(node: SimulatedNode): SimulatedNode[] {
    const reaches = (from: SimulatedNode, other: SimulatedNode) => this.network.canReach(from.host, other.host);
    return this.nodes.filter(
      (other) => other !== node && other.isPowered && node.isPowered && reaches(node, other) && reaches(other, node),
    );
  }

  nodeAt(address: string): SimulatedNode | undefined {
    return this.nodes.find((node) => node.address === address);
  }
}

/**
 * A simulated host and its node process. The host's state survives when the process exits: the disk, Docker and its
 * containers, the pods' network and files, and the proxy. `kill` stops the process between two microtasks, and its work
 * in progress never resumes.
 */
export class SimulatedNode {
  readonly name: string;
  readonly config: Config;
  readonly disk: SimulatedDisk;
  readonly docker: SimDocker;
  readonly builder: SimBuilderHost;
  /**
   * The fencing guard, a helper process that freezes or kills pods when the lease on their replicated volume expires.
   */
  readonly guard: SimGuard;
  readonly podNetwork: SimPodNetwork;
  /** The load balancer addresses that this host holds. */
  readonly addresses = new SimAddresses(() => this.sharedNetwork.neighboursOf(this));
  isPowered = true;
  /** The node's Docker volumes. There are none by default, so a test that needs them sets this before `start`. */
  dockerVolumes: DockerVolumes | undefined;
  /** The Git server. A test that needs Git sources sets this before `start`. */
  git: Git | undefined;
  /** Runs Kustomize. A test that needs the manifests directory sets this before `start`. */
  commandRunner: CommandRunner | undefined;
  /** Simulates the internet: it handles the node's HTTP requests to hosts outside the cluster. */
  internet: HttpClient | undefined;
  /** The public A and AAAA records that the node finds, by hostname. */
  readonly dnsRecords = new Map<string, readonly string[]>();
  /** The console's files. A test that needs the console sets this before `start`. */
  consoleApp: AppFiles | undefined;
  /** The logs that the node keeps. A test that searches them sets this before `start`. */
  nodeLogs: NodeLogs | undefined;
  /** The files that containers write outside their volumes. A test of saving them sets this before `start`. */
  layers: SimLayers | undefined;
  /** Handles upgrades of the node's Wherry binary. A test that needs the upgrade routes sets this before `start`. */
  installation: NodeUpgradeHandler | undefined;
  /** The store that acts as an external etcd. A test of `--datastore-endpoint` sets this before `start`. */
  externalEtcd: Store | undefined;
  readonly backups: BackupShare;
  /** The file system that processes see, which combines `disk`, the directories in `files`, and `backups`. */
  readonly hostDisk: Disk;
  readonly restic: SimRestic;
  readonly restoreFiles: SimRestoreFiles;
  readonly postgres: SimPostgres;
  /** Pauses containers during a backup. */
  readonly freezer: SimFreezer;
  /**
   * Test doubles that are used instead of `restic` and `restoreFiles`. A test that needs them sets this before `start`.
   */
  restoreOverrides: { readonly restic: Restic; readonly restoreFiles: RestoreFiles } | undefined;
  readonly policies = new SimPolicies();
  readonly forkFirewall = new SimForkFirewall();
  readonly linkLocalFirewall = new SimLinkLocalFirewall();
  readonly files = new SimPodFiles();
  readonly plugins: SimPlugins;
  /** The storage pool, which holds the node's replicated volumes and their snapshots. */
  readonly pool: SimPool;
  readonly storageDirectories = new SimStorageDirectories(this.files);
  readonly kernelFiles: SimKernelFiles;
  readonly diskStats = new SimDiskStats();
  readonly proxy: SimulatedProxy;
  readonly http = new SimulatedHttp();
  readonly address: string;
  readonly sharedNetwork: SharedNetwork;
  readonly host: SimulatedHost;
  /**
   * An API client with the administrator's token. It stays valid across restarts, and gets 503 while the node is down.
   */
  readonly client: Client;
  readonly transport: Transport;
  readonly #sim: Simulation;
  readonly #random: SeededRandom;
  readonly #dialer: SimDialer;
  routes: readonly HostRoute[] = [];
  readonly #pki: SimulatedPki;
  /** The raw connections that the process has opened through HTTP Upgrade requests. */
  readonly #upgradedConnections: RawConnection[] = [];
  #isShuttingDown = false;
  #token: string | undefined;
  #lifetime: ProcessLifetime | undefined;
  #server: Server | undefined;
  /** Set if the process exited with an error. */
  failure: Error | undefined;

  constructor(sim: Simulation, options: SimulatedNodeOptions = {}) {
    const { clock, trace } = sim;
    this.#sim = sim;
    this.#random = sim.random.fork();
    this.name = options.name ?? "boat";
    this.address = options.address ?? "192.0.2.7";
    this.sharedNetwork = options.sharedNetwork ?? new SharedNetwork(sim);
    this.sharedNetwork.nodes.push(this);
    this.host = this.sharedNetwork.network.addHost(this.name, this.address);
    this.config = readConfig({
      argv: ["--node-name", this.name, "--node-ip", this.address, ...(options.flags ?? [])],
      // A test of the built-in backups turns them on with their flag.
      environment: options.flags?.some((flag) => flag.startsWith("--agent")) ? {} : { WHERRY_BUILT_IN_BACKUPS: "off" },
      readYaml: () => undefined,
      hostName: () => this.name,
      hostAddress: () => this.address,
    });
    this.plugins = new SimPlugins(clock);
    this.pool = new SimPool(this.files, {
      root: `${this.config.dataDir}/pool`,
      nodeName: this.name,
      now: () => clock.now(),
    });
    this.disk = new SimulatedDisk({
      random: this.#random.fork(),
      clock,
      ...(options.diskBytes === undefined ? {} : { capacityBytes: options.diskBytes }),
    });
    this.disk.syncMs = [0.2, 2];
    this.backups = options.backups ?? this.sharedNetwork.backups;
    this.hostDisk = hostDisk(this.disk, this.files, this.backups);
    const snapshotIdRandom = new SeededRandom(sim.seed + 1000 * Number(this.address.split(".").at(-1)));
    this.restic = new SimRestic({ clock, random: snapshotIdRandom, disk: this.hostDisk, files: this.files });
    this.restoreFiles = new SimRestoreFiles(this.files, clock);
    this.freezer = new SimFreezer(clock);
    this.docker = new SimDocker({
      clock,
      random: this.#random.fork(),
      images: options.images ?? ["nginx:1", "nginx:2"],
      registry: options.registry ?? [],
      note: (text) => trace.note(text),
    });
    this.postgres = new SimPostgres(this.files, clock);
    this.docker.postgres = this.postgres;
    this.builder = new SimBuilderHost(clock);
    this.guard = new SimGuard(clock, this.docker, () => {
      trace.note(`the watchdog resets node ${this.name}`);
      this.cutPower();
      this.docker.restart();
    });
    this.kernelFiles = new SimKernelFiles(clock, this.docker);
    this.podNetwork = new SimPodNetwork(clock, (podUid) =>
      [...this.docker.sandboxes.values()].some(({ config, state }) => config.pod.uid === podUid && state === "running"),
    );
    this.proxy = new SimulatedProxy(clock, this.#random.fork(), (address, port) =>
      [this, ...this.sharedNetwork.neighboursOf(this)].flatMap((node) => node.podStatusAt(address, port) ?? []).at(0),
    );
    this.#dialer = new SimDialer((address, port) => this.#acceptsDial(address, port));
    this.#pki = new SimulatedPki(clock, this.name);
    this.transport = this.#createTransport();
    this.client = new Client(this.transport);
    sim.signal.addEventListener("abort", () => this.#lifetime?.end());
  }

  /** The running server and its in-process client. Valid only until the process exits. */
  get server(): Server {
    if (this.#server === undefined) throw new Error(`The node ${this.name} is not running`);
    return this.#server;
  }

  /** The administrator's token. Undefined before the first start, and on an agent. */
  get token(): string | undefined {
    return this.#token;
  }

  /** Whether the process exists, even if it is not serving yet. */
  get isRunning(): boolean {
    return this.#lifetime !== undefined;
  }

  /** Whether the process has finished starting and is serving. */
  get isUp(): boolean {
    return this.#server !== undefined;
  }

  /** Starts the process, and resolves when its API is serving. Throws if startup fails or the process is killed. */
  async start(): Promise<void> {
    if (this.#lifetime !== undefined) throw new Error(`The node ${this.name} is already running`);
    if (this.disk.isDown) this.disk.restorePower();
    this.isPowered = true;
    this.#isShuttingDown = false;
    const { clock, log, trace } = this.#sim;
    const lifetime = new ProcessLifetime();
    this.#lifetime = lifetime;
    this.failure = undefined;
    trace.note(`node ${this.name} starts`);
    const killed = lifetime.ended.then((): never => {
      throw new Error(`The node ${this.name} was killed while it started`);
    });
    killed.catch(() => undefined);
    const { consoleApp, dockerVolumes, git, installation, layers, nodeLogs } = this;
    const { restic, restoreFiles } = this.restoreOverrides ?? this;
    let server: Server;
    try {
      const starting = (this.config.agent ? startAgent : startServer)(this.config, {
        version,
        clock: lifetime.bindClock(clock),
        random: this.#random.fork(),
        disk: lifetime.bind(this.hostDisk),
        log: lifetime.bindLog(log),
        http: lifetime.bind(this.http),
        httpClient: lifetime.bind<HttpClient>({ fetch: (url, init) => this.#fetch(url, init) }),
        httpRelay: lifetime.bind<HttpRelay>({
          send: (request) =>
            request.headers.has("upgrade")
              ? this.#sendUpgradeRequest(request)
              : createFetchRelay((url, init) => this.#fetch(url, init)).send(request),
        }),
        peers: lifetime.bind(this.host.link),
        pki: lifetime.bind(this.#pki),
        containerRuntime: (clusterUid) => lifetime.bind(this.docker.forCluster(clusterUid)),
        ...(dockerVolumes === undefined ? {} : { dockerVolumes: () => lifetime.bind(dockerVolumes) }),
        ...(git === undefined ? {} : { loadGit: async () => lifetime.bind(git) }),
        ...(consoleApp === undefined ? {} : { consoleApp: async () => consoleApp }),
        ...(this.commandRunner === undefined ? {} : { commandRunner: this.commandRunner }),
        ...(installation === undefined ? {} : { installation }),
        ...(nodeLogs === undefined ? {} : { nodeLogs }),
        ...(layers === undefined ? {} : { layers: lifetime.bind<Layers>(layers) }),
        loadBuilderHost: async () => this.#openBuilderHost(lifetime),
        podNetwork: lifetime.bind(this.podNetwork),
        guard: lifetime.bind(this.guard),
        findWatchdogProblem: async () => (this.guard.hasWatchdog ? undefined : "the simulated host has none"),
        addressManager: lifetime.bind(this.addresses),
        policyFirewall: lifetime.bind(this.policies),
        forkFirewall: lifetime.bind(this.forkFirewall),
        linkLocalFirewall: lifetime.bind(this.linkLocalFirewall),
        shutdownInhibitor: new SimShutdownInhibitor(),
        isHostShuttingDown: async () => this.#isShuttingDown,
        podFiles: lifetime.bind(this.files),
        plugins: lifetime.bind(this.plugins),
        pool: lifetime.bind(this.pool),
        restic: { version: () => restic.version(), open: (...args) => lifetime.bind(restic.open(...args)) },
        restoreFiles: lifetime.bind(restoreFiles),
        loadReplayContainers: async () => this.postgres.replayContainers,
        freezer: lifetime.bind(this.freezer),
        loadDirectoryCopier: async () => lifetime.bind(simDirectoryCopier(this.files)),
        storageDirectories: lifetime.bind(this.storageDirectories),
        dialer: lifetime.bind(this.#dialer),
        openEtcdStore: async () => this.externalEtcd ?? Promise.reject(new Error("There is no gRPC in the simulator")),
        startEtcdServer: () => Promise.reject(new Error("There is no gRPC in the simulator")),
        webSocketClient: { connect: () => Promise.reject(new Error("There are no WebSockets in the simulator")) },
        mailer: { send: () => Promise.reject(new Error("There is no mail in the simulator")) },
        readHostInfo: async () => simHostInfo,
        kernelFiles: this.kernelFiles,
        diskStats: this.diskStats,
        listeningPorts: async () => [],
        hostRoutes: async () => this.routes,
        localNetworks: () => ["192.0.2.0/24"],
        resolveHost: async (host) => this.dnsRecords.get(host) ?? [],
        connectProxy: async () => lifetime.bind(this.proxy),
        onFatalError: (error) => {
          if (!lifetime.hasEnded) this.#handleFailure(error);
        },
      });
      server = await Promise.race([starting, killed]);
      if (!this.config.agent) {
        const kubeconfig = await lifetime.bind(this.disk).readFile(this.config.writeKubeconfig);
        this.#token = /token: "?([^"\s]+)/.exec(new TextDecoder().decode(kubeconfig))?.[1];
      }
    } catch (error) {
      if (this.#lifetime === lifetime) {
        trace.note(`node ${this.name} cannot start: ${describeError(error)}`);
        this.kill();
      }
      throw error;
    }
    this.#server = server;
    server.ready.then(
      () => lifetime.hasEnded || trace.note(`node ${this.name} is ready`),
      () => undefined,
    );
  }

  #openBuilderHost(lifetime: ProcessLifetime): BuilderHost {
    // A build needs free memory, which a simulated host does not report by default.
    if (!this.kernelFiles.contentsByPath.has("/proc/meminfo"))
      this.kernelFiles.setHostMemory({ totalBytes: 4 * 2 ** 30, availableBytes: 3 * 2 ** 30 });
    const host = lifetime.bind(this.builder);
    return { whyCannotBuild: () => host.whyCannotBuild(), start: async () => lifetime.bind(await host.start()) };
  }

  #handleFailure(error: Error): void {
    this.#sim.trace.note(`node ${this.name} failed: ${describeError(error)}`);
    this.failure = error;
    this.kill();
  }

  /** Simulates SIGKILL. Unsynced writes survive, because they are in the kernel's page cache. */
  kill(): void {
    this.#sim.trace.note(`node ${this.name} is killed`);
    this.#lifetime?.end();
    this.#lifetime = undefined;
    this.#server = undefined;
    this.disk.killProcess();
    this.restic.killProcesses();
    void this.freezer.recover();
    this.host.kill();
    this.http.closeAll();
    for (const connection of this.#upgradedConnections.splice(0)) connection.close();
    this.addresses.processDied();
  }

  /**
   * Kills the process and discards unsynced data. Unlike a real power cut, this leaves the containers running, so that
   * tests can check that a restarted node adopts them. To stop the containers too, call `docker.restart()`.
   */
  cutPower(): void {
    this.isPowered = false;
    this.addresses.powerLost();
    this.disk.cutPower();
    this.pool.cutPower();
    this.host.cutPower();
    this.kill();
  }

  /** Simulates SIGTERM, which causes a graceful shutdown. */
  async stop(): Promise<void> {
    const lifetime = this.#lifetime;
    await Promise.race([this.server.stop(), lifetime?.ended]);
    if (this.#lifetime !== lifetime) return;
    lifetime?.end();
    this.#lifetime = undefined;
    this.#server = undefined;
    this.host.kill();
    this.http.closeAll();
    this.#sim.trace.note(`node ${this.name} has stopped`);
  }

  /** Simulates `systemctl poweroff`, which stops Wherry, then the guard and the containers, and syncs the disks. */
  async shutDownHost(): Promise<void> {
    const { clock, trace } = this.#sim;
    trace.note(`host ${this.name} shuts down`);
    this.#isShuttingDown = true;
    if (this.isUp) await this.stop();
    else if (this.isRunning) this.kill();
    // The guard freezes its pods as it exits, and a frozen process cannot handle SIGTERM.
    const guarded = ((await this.guard.readInheritedInstructions()) ?? []).map(({ podUid }) => podUid);
    const exits = [...this.docker.containers.values()].flatMap(({ config, process }) => {
      if (process === undefined || guarded.includes(config.pod.uid)) return [];
      process.terminate();
      return process.exitCode;
    });
    await withinTime(clock, 10_000, Promise.all(exits));
    // The power was cut meanwhile, and the host may have started again.
    if (!this.isPowered || !this.#isShuttingDown) return;
    this.docker.restart();
    this.guard.reboot();
    await this.pool.sync().catch(() => undefined);
    this.cutPower();
  }

  /** Whether something at a pod's address would accept a connection. */
  acceptsConnections(address: string, port = 80): boolean {
    return this.podStatusAt(address, port) !== undefined;
  }

  /** The status with which this node's pod at `address` responds to HTTP. Undefined if it refuses the connection. */
  podStatusAt(address: string, port: number): number | undefined {
    const [uid] = [...this.podNetwork.liveAttachments()].find(([, cidr]) => cidr.split("/")[0] === address) ?? [];
    return this.#statusInPod(uid, port, "network");
  }

  #statusInPod(uid: string | undefined, port: number, from: "network" | "loopback"): number | undefined {
    if (uid === undefined || this.docker.frozenPods.has(uid)) return undefined;
    for (const { config, state, process } of this.docker.containers.values()) {
      const status = config.pod.uid === uid && state === "running" ? process?.statusAt(port, from) : undefined;
      if (status !== undefined) return status;
    }
    return undefined;
  }

  /** `address` is a pod's address, or "inside PID" for the loopback interface of the sandbox with that process. */
  #acceptsDial(address: string, port: number): boolean {
    if (!address.startsWith("inside ")) return this.acceptsConnections(address, port);
    const sandbox = [...this.docker.sandboxes.values()].find(({ pid }) => address === `inside ${pid}`);
    return this.#statusInPod(sandbox?.config.pod.uid, port, "loopback") !== undefined;
  }

  /** The IDs of the running containers, sorted. */
  runningContainerIds(): string[] {
    return [...this.docker.containers.values()]
      .filter(({ state }) => state === "running")
      .map(({ id }) => id)
      .sort();
  }

  /** Sends a request to another host's API, or a probe to a pod. */
  async #fetch(url: string, { tls: _tls, ...init }: Parameters<HttpClient["fetch"]>[1] = {}): Promise<Response> {
    await sleep(this.#sim.clock, 1);
    if (init.isExternal && this.internet !== undefined) return this.internet.fetch(url, init);
    const { hostname, port } = new URL(url);
    const neighbour = this.sharedNetwork.nodeAt(hostname);
    if (neighbour !== undefined) {
      if (!this.sharedNetwork.network.canReach(this.host, neighbour.host)) throw new Error("no route to host");
      return neighbour.http.fetch(Number(port), new Request(url, init), { address: this.address });
    }
    const status = this.podStatusAt(hostname, Number(port || 80));
    if (status === undefined) throw new Error("connection refused");
    return new Response("", { status });
  }

  /**
   * Sends an HTTP upgrade request to another host. That server sees the subject of the client's certificate, which the
   * simulator does not verify.
   */
  async #sendUpgradeRequest({ url, headers, tls, signal }: RelayedRequest): Promise<RelayedResponse> {
    const { clock } = this.#sim;
    await sleep(clock, 1);
    const { hostname, port } = new URL(url);
    const neighbour = this.sharedNetwork.nodeAt(hostname);
    const isReachable = () => neighbour !== undefined && this.sharedNetwork.neighboursOf(this).includes(neighbour);
    if (neighbour === undefined || !isReachable()) throw new Error("no route to host");
    const certificate =
      tls?.certificatePem === undefined ? {} : { certificate: await this.#pki.inspect(tls.certificatePem) };
    const peer = { address: this.address, ...certificate };
    const connect = () => connectionPair(clock, isReachable);
    const response = await neighbour.http.upgrade(Number(port), new Request(url, { headers, signal }), peer, connect);
    if (response.upgradedConnection !== undefined) this.#upgradedConnections.push(response.upgradedConnection);
    return response;
  }

  #createTransport(): Transport {
    const http = this.http.client();
    const connect = () => {
      // On the first start, the token is not known until startup has finished.
      if (this.#token === undefined) throw new StatusError(503, "ServiceUnavailable", "Connection refused: not yet");
      return httpTransport({
        http,
        server: `https://127.0.0.1:${this.config.httpsListenPort}`,
        token: this.#token,
        userAgent: "simulation",
      });
    };
    return {
      send: async (call, signal) => connect().send(call, signal),
      watch: (call, signal) => connect().watch(call, signal),
    };
  }
}
