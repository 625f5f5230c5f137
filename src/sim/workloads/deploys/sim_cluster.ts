/** Simulates a server, a laptop and a Git server for the randomized deploy tests. */

import { sleep } from "../../../env/clock.ts";
import type { CommandRunner } from "../../../env/command_runner.ts";
import type { HttpRelay } from "../../../env/http.ts";
import type { EndpointAddress, Listener } from "../../../proxy/state.ts";
import { type CommandResult, runWherry } from "../../command_line.ts";
import { SimDockerVolumes, volumeDirectory } from "../../devices/docker_volumes.ts";
import { SimGit } from "../../devices/git.ts";
import { SimPodFiles } from "../../devices/host.ts";
import { createAgent, createJoinToken } from "../../fleet.ts";
import { SimulatedNode } from "../../node.ts";
import type { Simulation } from "../../simulation.ts";
import type { Checkout, Container, DeployCluster, Endpoint, Files } from "./cluster.ts";
import { imageName, images, imageVolumePath, type ProjectSettings } from "./project.ts";

const scripts = {
  // The service ignores SIGTERM, so it takes its whole grace period to stop, as a database may.
  serves: "ignore-sigterm",
  succeeds: "sleep 1000 exit 0",
  slow: "sleep 330000 exit 0",
  fails: "sleep 1000 exit 1",
};

export const simProjectSettings: ProjectSettings = {
  project: "my-shop",
  suffix: "",
  firstPort: 8080,
  commandFields: (behaviour) => ({ command: `sim ${scripts[behaviour]}`, stop_grace_period: "2s" }),
};

export class SimCluster implements DeployCluster {
  readonly settleMs = 20_000;
  /** The operations that only a simulated cluster supports. This class implements them itself. */
  readonly simulated = this;
  readonly node: SimulatedNode;
  /** How far the CLI's clock is ahead of the server's. */
  clientClockOffsetMs = 0;
  /** Handles the HTTP requests that the CLI forwards, such as requests to a pod's proxy subresource. */
  clientRelay: HttpRelay | undefined;
  clientPrograms: CommandRunner | undefined;
  /** If set, commands have a terminal, on which this is typed. */
  typedInput: string | undefined;
  /** If set, a command gets Ctrl-C when it prints this. */
  interruptAt: string | undefined;
  /** If set, commands run as the tools of `wherry mcp` run them. */
  isCodingAgent = false;
  /** If set, commands run as the client's executable. */
  isClient = false;
  /** The rules of the iptables chain DOCKER-USER that commands find. */
  dockerUserRules: readonly string[] = [];
  #clientsStalledUntilMs = 0;
  readonly #sim: Simulation;
  readonly #laptopFiles = new SimPodFiles();
  readonly git: SimGit;
  readonly #volumes: SimDockerVolumes;
  /** The paths that were last written to each checkout. */
  readonly #writtenPaths = new Map<string, string[]>();

  constructor(sim: Simulation, serverFlags: readonly string[] = []) {
    this.#sim = sim;
    const flags = ["--disable", "dns", ...serverFlags];
    const node = new SimulatedNode(sim, { images: [], registry: images.map(imageName), flags });
    const declaresVolume = (image: string) =>
      node.docker.images().some(({ id, tags }) => [id, ...tags].includes(image) && /store/.test(tags.join()));
    this.#volumes = new SimDockerVolumes(node.docker, node.files, (image) =>
      declaresVolume(image) ? imageVolumePath : undefined,
    );
    this.git = new SimGit(sim.clock);
    node.dockerVolumes = this.#volumes;
    node.git = this.git;
    this.node = node;
  }

  async start(): Promise<void> {
    await this.node.start();
    await this.node.server.ready;
  }

  /** Joins the agent a1. `containers` lists only those of the server. */
  async addAgent(): Promise<SimulatedNode> {
    await createJoinToken(this.node);
    const agent = await createAgent(this.#sim, this.node, 1, { registry: images.map(imageName) });
    await agent.start();
    return agent;
  }

  /** Joins the server s2. */
  async addServer(): Promise<SimulatedNode> {
    const { address, sharedNetwork } = this.node;
    const token = (await runWherry(this.#sim, this.node, ["token", "create"])).stdout.trim();
    const flags = ["--disable", "dns", "--server", `https://${address}:6443`, "--token", token];
    const server = new SimulatedNode(this.#sim, { name: "s2", address: "192.0.2.8", sharedNetwork, flags });
    await server.start();
    return server;
  }

  restartServer(): Promise<void> {
    this.node.kill();
    return this.start();
  }

  get clock() {
    return this.#sim.clock;
  }

  buildCount(): number {
    return this.node.builder.builds.length;
  }

  nowMs(): number {
    return this.#sim.clock.now();
  }

  async sleep(ms: number): Promise<void> {
    await sleep(this.#sim.clock, ms);
  }

  async writeProjectFiles(checkout: Checkout, texts: Files): Promise<void> {
    const { path: directory, files } = this.#directoryOf(checkout);
    for (const path of this.#writtenPaths.get(directory) ?? []) files.files.delete(`${directory}/${path}`);
    for (const [path, text] of Object.entries(texts))
      void files.writeFile(`${directory}/${path}`, Buffer.from(text), 0o644);
    this.#writtenPaths.set(directory, Object.keys(texts));
  }

  wherry(checkout: Checkout, argv: readonly string[], killAfterMs: number, environment = {}): Promise<CommandResult> {
    return runWherry(this.#sim, this.node, argv, {
      directory: this.#directoryOf(checkout),
      killAfterMs,
      interruptAt: this.interruptAt,
      ...(this.typedInput !== undefined && { input: this.typedInput, isTerminal: true }),
      environment,
      isCodingAgent: this.isCodingAgent,
      isClient: this.isClient,
      clockOffsetMs: this.clientClockOffsetMs,
      httpRelay: this.clientRelay,
      commandRunner: this.clientPrograms,
      dockerUserRules: this.dockerUserRules,
      stalledUntilMs: () => this.#clientsStalledUntilMs,
    });
  }

  /** Fault injection: commands stall at their next timer or request, and keep their connections. */
  stallClients(durationMs: number): void {
    this.#clientsStalledUntilMs = this.#sim.clock.monotonicMs() + durationMs;
  }

  async post(path: string, body: object, method = "POST"): Promise<string> {
    const { http, config, token } = this.node;
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
    const url = `https://127.0.0.1:${config.httpsListenPort}${path}`;
    return (await http.client().fetch(url, { method, headers, body: JSON.stringify(body) })).text();
  }

  async push(repository: string, files: Files): Promise<string> {
    const url = `https://git.example.com/${repository}.git`;
    this.git.push(url, files);
    return url;
  }

  async containers(project: string): Promise<Container[]> {
    return this.#runningContainers().filter(({ environment }) => environment.PROJECT === project);
  }

  async respondingService(endpoint: Endpoint): Promise<string | undefined> {
    const pods = [...this.node.podNetwork.liveAttachments()];
    for (const { address } of this.backendsOf(endpoint)) {
      const [uid] = pods.find(([, cidr]) => cidr.startsWith(`${address}/`)) ?? [];
      const environment = this.#runningContainers().find(({ podUid }) => podUid === uid)?.environment;
      if (environment !== undefined) return `${environment.PROJECT}/${environment.SERVICE}`;
    }
    return undefined;
  }

  onStart(listener: (started: Container, running: readonly Container[]) => void): void {
    this.node.docker.onStart = (id) => {
      const running = this.#runningContainers();
      for (const started of running.filter((container) => container.id === id)) listener(started, running);
    };
  }

  #directoryOf({ host, project }: Checkout) {
    if (host === "node") return { path: `/srv/${project}`, files: this.node.files };
    return { path: `/home/ada/${project}`, files: this.#laptopFiles };
  }

  backendsOf(endpoint: Endpoint): readonly EndpointAddress[] {
    const { listeners = [], http } = this.node.proxy.state ?? {};
    if ("host" in endpoint) {
      const hosts = (http?.listeners ?? []).flatMap((listener) => listener.hosts);
      const route = hosts.find(({ name }) => name === endpoint.host)?.routes[0];
      if (endpoint.lacksPassword && route?.filters?.some(({ type }) => type === "basicAuth")) return [];
      return route?.backends.flatMap(({ endpoints }) => endpoints) ?? [];
    }
    const address = endpoint.address === "node" ? this.node.address : "127.0.0.1";
    const matches = ({ frontend }: Listener) =>
      frontend.port === endpoint.port && (frontend.type === "nodePort" || frontend.address === address);
    return listeners.filter(matches).flatMap(({ endpoints }) => endpoints);
  }

  #runningContainers(): (Container & { readonly podUid: string })[] {
    const { files } = this.node;
    const running = this.#volumes.containers().filter(({ state }) => state === "running");
    return running.map(({ id, config, volumes }) => {
      const mounts = [
        ...config.mounts
          .filter(({ containerPath }) => !/^\/(etc|dev)\//.test(containerPath))
          .map((mount) => ({ ...mount, hostPath: files.subPaths.get(mount.hostPath) ?? mount.hostPath })),
        ...volumes.map(({ name, containerPath }) => ({
          containerPath,
          hostPath: volumeDirectory(name),
          readOnly: false,
        })),
      ];
      const hostPathOf = (path: string) => {
        const mount = mounts.find(({ containerPath }) => path.startsWith(`${containerPath}/`));
        return mount ? `${mount.hostPath}${path.slice(mount.containerPath.length)}` : `/containers/${id}${path}`;
      };
      return {
        id,
        podUid: config.pod.uid,
        image: config.image,
        environment: {
          ...this.node.docker.builtImage(config.image)?.environment,
          ...Object.fromEntries(config.env.map(({ name, value }) => [name, value])),
        },
        writableMounts: new Map(
          mounts.flatMap((mount) => (mount.readOnly ? [] : [[mount.containerPath, mount.hostPath]])),
        ),
        read: async (path) => files.text(hostPathOf(path)),
        write: (path, text) => files.writeFile(hostPathOf(path), Buffer.from(text), 0o644),
      };
    });
  }
}
