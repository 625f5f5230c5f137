/** Runs a kubelet on a simulated host with a small in-memory API, in virtual time. The node is named "boat". */

import { Client } from "../client/client.ts";
import { Informer } from "../client/informer.ts";
import type { HttpClient } from "../env/http.ts";
import type { Log } from "../env/log.ts";
import { eventKind } from "../kinds/core/event.ts";
import type { Event } from "../kinds/core/event_versions.ts";
import { type Node, nodeKind } from "../kinds/core/node.ts";
import type { EphemeralContainer, ResourceRequirements } from "../kinds/core/pod/container.ts";
import type { PodSpec } from "../kinds/core/pod/spec.ts";
import { type Pod, podKind } from "../kinds/core/pod.ts";
import { mutableCopy, type Observed } from "../kinds/kind.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import { VirtualClock } from "../sim/clock.ts";
import { SimDocker } from "../sim/devices/docker.ts";
import { SimDialer, SimPodFiles, SimShutdownInhibitor, simHostInfo } from "../sim/devices/host.ts";
import { SimDiskStats, SimKernelFiles } from "../sim/devices/kernel_files.ts";
import { SimulatedPki } from "../sim/devices/pki.ts";
import { SimPlugins } from "../sim/devices/plugins.ts";
import { SimPodNetwork } from "../sim/devices/pod_network.ts";
import { FakeApi } from "../sim/fake_api.ts";
import { SeededRandom } from "../sim/random.ts";
import { createKubelet, type Kubelet } from "./kubelet.ts";
import type { EndpointGate } from "./network/endpoint_gate.ts";
import { defaultNodeSettings, type NodeSettings } from "./node_settings.ts";

export class TestNode {
  readonly clock = new VirtualClock();
  readonly random: SeededRandom;
  readonly api: FakeApi;
  readonly client: Client;
  readonly docker: SimDocker;
  readonly network: SimPodNetwork;
  readonly files = new SimPodFiles();
  /** Called by the eviction manager to free the resources of image builds. Tests can replace it. */
  reclaimBuilds = async (_resource: "memory" | "disk"): Promise<boolean> => false;
  reclaimLogs = async (_bytes: number): Promise<void> => {};
  /** The host's resolv.conf. */
  resolvConf = simHostInfo.resolvConf;
  readonly plugins = new SimPlugins(this.clock);
  readonly pki = new SimulatedPki(this.clock);
  readonly dialer = new SimDialer();
  readonly kernelFiles: SimKernelFiles;
  readonly diskStats = new SimDiskStats();
  readonly logLines: string[] = [];
  /** The messages that were logged as warnings. */
  readonly warnings: string[] = [];
  /** HTTP status codes by URL. Requests to other URLs fail with ConnectionRefused. */
  readonly httpStatusByUrl = new Map<string, number>();
  readonly shutdownInhibitor = new SimShutdownInhibitor();
  podsToDrain: readonly string[] = [];
  settings: NodeSettings = defaultNodeSettings;
  /** Stands in for the Service proxy. The kubelet waits for the proxy to drain a pod before it stops the containers. */
  endpointGate: EndpointGate = { waitUntilDrained: () => Promise.resolve() };
  kubelet: Kubelet | undefined;
  #stop = new AbortController();
  #running: Promise<void> = Promise.resolve();

  constructor(seed = 1) {
    this.random = new SeededRandom(seed);
    this.api = new FakeApi(this.clock, this.random);
    this.client = new Client(this.api);
    this.docker = new SimDocker({ clock: this.clock, random: this.random, images: ["busybox", "nginx"] });
    this.kernelFiles = new SimKernelFiles(this.clock, this.docker);
    this.network = new SimPodNetwork(this.clock);
  }

  #log(): Log {
    const line = (text: string, fields: unknown) => void this.logLines.push(`${text} ${JSON.stringify(fields ?? {})}`);
    const warn = (text: string, fields: unknown) => {
      this.warnings.push(text);
      line(text, fields);
    };
    const log: Log = { debug: line, info: line, warn, error: line, with: () => log };
    return log;
  }

  /** The kubelet's HTTP client, for probes and hooks. */
  async fetch(...[url]: Parameters<HttpClient["fetch"]>): Promise<Response> {
    const status = this.httpStatusByUrl.get(url);
    if (status === undefined) throw new Error("ConnectionRefused");
    return new Response("", { status });
  }

  start(): void {
    this.#stop = new AbortController();
    const log = this.#log();
    const select = { fieldSelector: "spec.nodeName=boat" };
    const pods = new Informer(podKind, { client: this.client, clock: this.clock, random: this.random, log, select });
    this.kubelet = createKubelet({
      client: this.client,
      pods,
      networkClient: this.client,
      reclaimBuilds: (resource) => this.reclaimBuilds(resource),
      reclaimLogs: (bytes) => this.reclaimLogs(bytes),
      runtime: this.docker.forCluster("cluster"),
      podNetwork: this.network,
      clock: this.clock,
      random: this.random,
      log,
      http: { fetch: (url, options) => this.fetch(url, options) },
      dialer: this.dialer,
      files: this.files,
      pki: this.pki,
      plugins: this.plugins,
      hostInfo: simHostInfo,
      resolvConf: async () => this.resolvConf,
      kernelFiles: this.kernelFiles,
      disks: this.diskStats,
      endpointGate: {
        waitUntilDrained: (address, signal, uid) => this.endpointGate.waitUntilDrained(address, signal, uid),
        peersOfReplaced: (namespace, address) => this.endpointGate.peersOfReplaced?.(namespace, address),
        hasOtherNodes: () => this.endpointGate.hasOtherNodes?.() ?? false,
        problem: () => this.endpointGate.problem?.(),
      },
      nodeName: "boat",
      nodeIp: "192.0.2.7",
      dataDir: "/data",
      podCidr: "10.42.0.0/24",
      clusterCidr: "10.42.0.0/16",
      podNetworkMode: "auto",
      serviceCidr: "10.43.0.0/16",
      clusterDomain: "cluster.local",
      settings: this.settings,
      shutdownInhibitor: this.shutdownInhibitor,
      podsToDrain: async () => this.podsToDrain,
      extraMetrics: () => [],
      kubeletPort: 10250,
      kubeletVersion: "v1.35.0+wherry.0.1.0",
    });
    const { signal } = this.#stop;
    this.#running = Promise.all([this.kubelet.run(signal), pods.run(signal)]).then(() => undefined);
  }

  /** Stops the kubelet, and leaves its containers running. */
  async stop(): Promise<void> {
    this.#stop.abort();
    await this.clock.complete(this.#running, 120_000, "the kubelet to stop");
  }

  async createPod(
    name: string,
    spec: Partial<PodSpec> & Pick<PodSpec, "containers">,
    qosClass = "BestEffort",
  ): Promise<string> {
    const pod: Pod = {
      metadata: { name, namespace: "default" },
      spec: { nodeName: "boat", restartPolicy: "Always", terminationGracePeriodSeconds: 30, ...spec },
      status: { phase: "Pending", qosClass },
    };
    const created = await this.clock.complete(this.client.create(podKind, pod), 1000);
    return created.metadata.uid;
  }

  /** Deletes the pod, and resolves when it has been cleaned up. */
  async deletePod(name: string): Promise<void> {
    await this.clock.complete(this.client.delete(podKind, { namespace: "default", name }), 1000);
    await this.until(() => this.pod(name) === undefined, "the pod's deletion");
    await this.clock.advance(1000);
  }

  /** Adds an ephemeral container. */
  addEphemeralContainer(name: string, container: EphemeralContainer): Promise<void> {
    return this.#updatePodSpec(name, ({ ephemeralContainers = [] }) => ({
      ephemeralContainers: [...ephemeralContainers, container],
    }));
  }

  /** Sets these resources on all containers of the pod. */
  resize(name: string, resources: ResourceRequirements): Promise<void> {
    return this.#updatePodSpec(name, ({ containers }) => ({
      containers: containers.map((each) => ({ ...each, resources })),
    }));
  }

  /** Sets this image on all containers of the pod. */
  setImage(name: string, image: string): Promise<void> {
    return this.#updatePodSpec(name, ({ containers }) => ({
      containers: containers.map((each) => ({ ...each, image })),
    }));
  }

  async #updatePodSpec(
    name: string,
    change: (spec: DeepReadonly<PodSpec>) => DeepReadonly<Partial<PodSpec>>,
  ): Promise<void> {
    const pod = this.pod(name);
    if (pod === undefined) throw new Error(`no pod ${name}`);
    const changed = mutableCopy({ ...pod, spec: { ...pod.spec, ...change(pod.spec) } });
    await this.clock.complete(this.client.update(podKind, changed), 1000);
  }

  pod(name: string): Observed<Pod> | undefined {
    return this.api.stored(podKind).find(({ metadata }) => metadata.name === name);
  }

  nodeObject(): Observed<Node> | undefined {
    return this.api.stored(nodeKind)[0];
  }

  podConditionStatus(pod: string, type: string): string | undefined {
    return this.pod(pod)?.status.conditions?.find((condition) => condition.type === type)?.status;
  }

  nodeReady(): boolean {
    return this.nodeObject()?.status.conditions?.find(({ type }) => type === "Ready")?.status === "True";
  }

  isReady(name: string): boolean {
    return this.podConditionStatus(name, "Ready") === "True";
  }

  events(pod: string): string[] {
    return this.api
      .stored(eventKind)
      .filter((event: Observed<Event>) => event.involvedObject.name === pod)
      .map(({ type, reason, message }) => `${type} ${reason}: ${message}`);
  }

  until(condition: () => boolean, description: string, timeoutMs = 60_000): Promise<void> {
    return this.clock.runUntil(condition, timeoutMs, description);
  }

  /** Lists the containers in Docker as "name/attempt state". */
  containers(): string[] {
    return [...this.docker.containers.values()]
      .map(({ config, state }) => `${config.name}/${config.attempt} ${state}`)
      .sort();
  }

  runningContainerId(name: string): string {
    const found = [...this.docker.containers.values()].find(
      ({ config, state }) => config.name === name && state === "running",
    );
    if (found === undefined) throw new Error(`no container ${name} runs`);
    return found.id;
  }
}

/** A container that runs until it is stopped. */
export const web = { name: "web", image: "nginx" };
/** A container that runs a script of the simulated runtime, such as `"sleep", "1000", "exit", "3"`. */
export const scriptedContainer = (...script: string[]) => ({
  name: "main",
  image: "busybox",
  command: ["sim", ...script],
});
