import { describe, expect, test } from "bun:test";
import { Client } from "../client/client.ts";
import { EventRecorder } from "../client/events.ts";
import { Informer } from "../client/informer.ts";
import { Informers } from "../client/informers.ts";
import type { Log } from "../env/log.ts";
import { configMapKind } from "../kinds/core/config_map.ts";
import { eventKind } from "../kinds/core/event.ts";
import { namespaceKind } from "../kinds/core/namespace.ts";
import { nodeKind } from "../kinds/core/node.ts";
import { type Pod, podKind } from "../kinds/core/pod.ts";
import { serviceKind } from "../kinds/core/service.ts";
import { type Endpoint, endpointSliceKind } from "../kinds/discovery/endpoint_slice.ts";
import type { Kind, KubeObject } from "../kinds/kind.ts";
import { ingressKind } from "../kinds/networking/ingress.ts";
import { shutdownAnnotation, syncWritesAnnotation } from "../kinds/storage/replicated.ts";
import { VirtualClock } from "../sim/clock.ts";
import { FakeApi } from "../sim/fake_api.ts";
import { SeededRandom } from "../sim/random.ts";
import { composeProjectLabel } from "../wherry_api/deploy/compose_label.ts";
import { nothingPublished } from "../wherry_api/networking/relay_config.ts";
import { type ProxyController, type ProxyControllerOptions, startProxyController } from "./controller.ts";
import type { HostListeningPort, ProxyLink, ProxyState } from "./state.ts";

const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silentLog };

/** A fake connection to the proxy process, which records each desired state that the controller sends. */
class FakeLink implements ProxyLink {
  readonly states: ProxyState[] = [];
  acknowledgedGeneration = 0;
  /**
   * How `apply` responds: "prompt" acknowledges the state immediately, "hold" acknowledges it when `release` is called,
   * and "reject" throws.
   */
  mode: "prompt" | "hold" | "reject" = "prompt";
  #pendingAcknowledgements: (() => void)[] = [];

  async apply(state: ProxyState): Promise<void> {
    this.states.push(state);
    if (this.mode === "reject") throw new Error("nft failed");
    if (this.mode === "hold") await new Promise<void>((resolve) => this.#pendingAcknowledgements.push(resolve));
    this.acknowledgedGeneration = state.generation;
  }

  release(): void {
    this.mode = "prompt";
    for (const resolve of this.#pendingAcknowledgements.splice(0)) resolve();
  }

  get endpoints(): string[] {
    return this.states.at(-1)?.listeners.flatMap(({ endpoints }) => endpoints.map(({ address }) => address)) ?? [];
  }
}

class TestCluster {
  readonly clock = new VirtualClock();
  readonly api = new FakeApi(this.clock, new SeededRandom(1));
  readonly client = new Client(this.api);
  readonly link = new FakeLink();
  readonly #stop = new AbortController();
  proxy: ProxyController | undefined;

  start(overrides: Partial<ProxyControllerOptions> = {}): ProxyController {
    const { clock, link, client } = this;
    const informers = new Informers({ client, clock, random: new SeededRandom(2), log: silentLog });
    const options = {
      serviceCidr: "10.43.0.0/16",
      clusterCidr: "10.42.0.0/16",
      nodePortRange: { from: 30000, to: 32767 },
      ...overrides,
    };
    this.proxy = startProxyController({ informers, link, clock, log: silentLog, ...options }, this.#stop.signal);
    informers.start(this.#stop.signal);
    return this.proxy;
  }

  async createService(name: string, clusterIP: string): Promise<void> {
    const spec = { type: "ClusterIP", clusterIP, clusterIPs: [clusterIP], ports: [{ port: 80 }] };
    await this.client.create(serviceKind, {
      apiVersion: "v1",
      kind: "Service",
      metadata: { name, namespace: "default" },
      spec,
    });
  }

  async createEndpointSlice(name: string, endpoints: Endpoint[]): Promise<void> {
    const body = {
      apiVersion: "discovery.k8s.io/v1",
      kind: "EndpointSlice",
      metadata: { name, namespace: "default", labels: { "kubernetes.io/service-name": name } },
      addressType: "IPv4",
      endpoints,
      ports: [{ port: 8080 }],
    };
    await this.client.create(endpointSliceKind, body);
  }

  async replaceEndpoints(name: string, endpoints: Endpoint[]): Promise<void> {
    await this.client.patch(endpointSliceKind, { namespace: "default", name }, "application/merge-patch+json", {
      endpoints,
    });
  }

  until(condition: () => boolean, description: string): Promise<void> {
    return this.clock.runUntil(condition, 20_000, description);
  }

  /** Starts an informer for this node's pods. */
  startPodInformer(): Informer<Pod> {
    const { clock, client } = this;
    const pods = new Informer(podKind, { client, clock, random: new SeededRandom(3), log: silentLog });
    pods.run(this.#stop.signal);
    return pods;
  }

  /**
   * Calls the proxy controller's `waitUntilDrained`, which resolves once the address gets no new connections.
   * The returned `done` flag becomes true at that point.
   */
  startDrainWait(address: string, podUid?: string): { done: boolean; abort(): void } {
    const abort = new AbortController();
    const state = { done: false, abort: () => abort.abort() };
    this.proxy?.waitUntilDrained(address, abort.signal, podUid).then(() => {
      state.done = true;
    });
    return state;
  }

  async settle(): Promise<void> {
    await this.clock.advance(50);
  }

  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  stop(): void {
    this.#stop.abort();
  }
}

const ready = (address: string): Endpoint => ({ addresses: [address], conditions: { ready: true } });
const terminating = (address: string): Endpoint => ({
  addresses: [address],
  conditions: { ready: false, serving: true, terminating: true },
});

async function startedCluster(endpoints: Endpoint[]): Promise<TestCluster> {
  const cluster = new TestCluster();
  await cluster.createService("web", "10.43.0.9");
  await cluster.createEndpointSlice("web", endpoints);
  const proxy = cluster.start();
  await cluster.clock.complete(proxy.ready, 5000);
  return cluster;
}

describe("the proxy controller", () => {
  test("sends a complete first state once Services and EndpointSlices have synced", async () => {
    const cluster = await startedCluster([ready("10.42.0.5"), ready("10.42.0.6")]);
    expect(cluster.link.states).toHaveLength(1);
    expect(cluster.link.states[0]).toMatchObject({ version: 1, generation: 1, serviceCidr: "10.43.0.0/16" });
    expect(cluster.link.endpoints).toEqual(["10.42.0.5", "10.42.0.6"]);
    cluster.stop();
  });

  test("batches changes into one state update, and skips changes that have no effect", async () => {
    const cluster = await startedCluster([ready("10.42.0.5")]);
    for (let n = 1; n <= 20; n++) await cluster.createService(`more-${n}`, `10.43.1.${n}`);
    await cluster.settle();
    expect(cluster.link.states).toHaveLength(2);
    expect(cluster.link.states[1]?.listeners).toHaveLength(21);
    await cluster.client.patch(serviceKind, { namespace: "default", name: "web" }, "application/merge-patch+json", {
      metadata: { labels: { a: "b" } },
    });
    await cluster.settle();
    expect(cluster.link.states).toHaveLength(2);
    cluster.stop();
  });

  test("over the size limit, only the newest Services of the largest namespace are left out, until they fit", async () => {
    const cluster = await startedCluster([ready("10.42.0.5")]);
    const annotations = {
      "wherry.io/dns-aliases": Array(1200)
        .fill("a".repeat(63).concat(".b".repeat(68)))
        .join(),
    };
    const names = Array.from({ length: 80 }, (_, index) => `large-${index + 10}`);
    for (const name of names) {
      const spec = { type: "ClusterIP", clusterIP: `10.43.2.${name.slice(-2)}`, ports: [{ port: 80 }] };
      await cluster.client.create(serviceKind, { metadata: { name, namespace: "large", annotations }, spec });
    }
    await cluster.createService("later", "10.43.1.1");
    const served = async () => {
      await cluster.settle();
      return cluster.link.states.at(-1)?.listeners.map(({ key }) => key.replace(/:.*/, "")) ?? [];
    };
    expect(await served()).toEqual(expect.arrayContaining(["default/later", "default/web", "large/large-10"]));
    expect(await served()).not.toContain("large/large-89");
    for (const name of names.slice(0, 20)) await cluster.client.delete(serviceKind, { namespace: "large", name });
    expect(await served()).toHaveLength(62);
    cluster.stop();
  });

  test("retries a rejected state with the latest endpoints", async () => {
    const cluster = await startedCluster([ready("10.42.0.5")]);
    cluster.link.mode = "reject";
    await cluster.replaceEndpoints("web", [ready("10.42.0.7")]);
    await cluster.until(() => cluster.link.states.length === 3, "a second attempt");
    await cluster.replaceEndpoints("web", [ready("10.42.0.8")]);
    cluster.link.mode = "prompt";
    await cluster.until(() => cluster.link.acknowledgedGeneration > 1, "an acknowledgement");
    expect(cluster.link.endpoints).toEqual(["10.42.0.8"]);
    cluster.stop();
  });

  test("reports a node problem while the proxy keeps rejecting the state", async () => {
    const cluster = new TestCluster();
    const logged: string[] = [];
    cluster.link.mode = "reject";
    const proxy = cluster.start({ log: { ...silentLog, error: (message) => void logged.push(message) } });
    await cluster.until(() => cluster.link.states.length === 2, "a second attempt");
    expect(proxy.problem()).toBeUndefined();
    await cluster.clock.advance(60_000);
    expect(proxy.problem()).toBe("Service routing and DNS are out of date on this node: nft failed");
    expect(logged).toHaveLength(1);
    cluster.link.mode = "prompt";
    await cluster.clock.advance(6000);
    expect(proxy.problem()).toBeUndefined();
    cluster.stop();
  });

  test("`waitUntilDrained` waits until the EndpointSlice is updated and the proxy acknowledges it", async () => {
    const cluster = await startedCluster([ready("10.42.0.5"), ready("10.42.0.6")]);
    cluster.link.mode = "hold";
    const drainWait = cluster.startDrainWait("10.42.0.5");
    await cluster.settle();
    expect(drainWait.done).toBe(false);
    await cluster.replaceEndpoints("web", [terminating("10.42.0.5"), ready("10.42.0.6")]);
    await cluster.settle();
    expect(cluster.link.endpoints).toEqual(["10.42.0.6"]);
    expect(drainWait.done).toBe(false);
    cluster.link.release();
    await cluster.settle();
    expect(drainWait.done).toBe(true);
    cluster.stop();
  });

  test("`waitUntilDrained` resolves immediately for an address that was never an endpoint", async () => {
    const cluster = await startedCluster([ready("10.42.0.5")]);
    cluster.link.mode = "hold";
    await cluster.replaceEndpoints("web", [ready("10.42.0.6")]);
    await cluster.settle();
    const drainWait = cluster.startDrainWait("10.42.0.99");
    await Promise.resolve();
    await Promise.resolve();
    expect(drainWait.done).toBe(true);
    cluster.stop();
  });

  test("`waitUntilDrained` waits if an unacknowledged state contains the address", async () => {
    const cluster = await startedCluster([ready("10.42.0.5")]);
    cluster.link.mode = "hold";
    await cluster.replaceEndpoints("web", [ready("10.42.0.5"), ready("10.42.0.6")]);
    await cluster.settle();
    await cluster.replaceEndpoints("web", [ready("10.42.0.5")]);
    await cluster.settle();
    const drainWait = cluster.startDrainWait("10.42.0.6");
    await cluster.settle();
    expect(drainWait.done).toBe(false);
    cluster.link.release();
    await cluster.settle();
    expect(drainWait.done).toBe(true);
    expect(cluster.link.endpoints).toEqual(["10.42.0.5"]);
    cluster.stop();
  });

  test("a Service's last endpoint counts as drained once it is terminating, although it still receives traffic", async () => {
    const cluster = await startedCluster([ready("10.42.0.5")]);
    const drainWait = cluster.startDrainWait("10.42.0.5");
    await cluster.settle();
    expect(drainWait.done).toBe(false);
    await cluster.replaceEndpoints("web", [terminating("10.42.0.5")]);
    await cluster.settle();
    expect(drainWait.done).toBe(true);
    expect(cluster.link.endpoints).toEqual(["10.42.0.5"]);
    cluster.stop();
  });

  test("`waitUntilDrained` stops waiting after five seconds or when aborted", async () => {
    const cluster = await startedCluster([ready("10.42.0.5")]);
    const waiting = cluster.startDrainWait("10.42.0.5");
    const aborted = cluster.startDrainWait("10.42.0.5");
    await cluster.clock.advance(4900);
    expect([waiting.done, aborted.done]).toEqual([false, false]);
    aborted.abort();
    await cluster.clock.advance(1);
    expect([waiting.done, aborted.done]).toEqual([false, true]);
    await cluster.clock.advance(200);
    expect(waiting.done).toBe(true);
    cluster.stop();
  });

  test("knows when a second node has joined", async () => {
    const cluster = await startedCluster([]);
    const answers = [];
    for (const name of ["one", "two"]) {
      await cluster.client.create(nodeKind, { metadata: { name }, spec: {}, status: {} });
      await cluster.settle();
      answers.push(cluster.proxy?.hasOtherNodes());
    }
    expect(answers).toEqual([false, true]);
    cluster.stop();
  });

  test("`waitUntilDrained` distinguishes host-network pods by UID", async () => {
    const withPodUid = (uid: string, endpoint: Endpoint) => ({ ...endpoint, targetRef: { kind: "Pod", uid } });
    const cluster = await startedCluster([withPodUid("a", ready("192.0.2.7")), withPodUid("b", ready("192.0.2.7"))]);
    const drainWait = cluster.startDrainWait("192.0.2.7", "a");
    await cluster.replaceEndpoints("web", [
      withPodUid("a", terminating("192.0.2.7")),
      withPodUid("b", ready("192.0.2.7")),
    ]);
    await cluster.settle();
    expect(drainWait.done).toBe(true);
    cluster.stop();
  });

  test("stops forwarding a host port when a host process starts listening on it", async () => {
    const cluster = new TestCluster();
    const { client, clock } = cluster;
    await client.create(podKind, {
      metadata: { namespace: "default", name: "git" },
      spec: { containers: [{ name: "git", image: "x", ports: [{ containerPort: 2222, hostPort: 22 }] }] },
      status: { phase: "Running", podIP: "10.42.0.5" },
    });
    let listeningPorts: HostListeningPort[] = [];
    const events = new EventRecorder({ client, clock, log: silentLog, component: "kube-proxy" });
    cluster.start({ pods: cluster.startPodInformer(), events, listeningPorts: async () => listeningPorts });
    await cluster.until(() => cluster.link.endpoints.length === 1, "the pod's port");
    // Simulate an SSH server that starts after Wherry.
    listeningPorts = [{ protocol: "TCP", address: "0.0.0.0", port: 22 }];
    await clock.advance(31_000);
    expect(cluster.link.endpoints).toEqual([]);
    await clock.advance(90_000);
    const { items } = await clock.complete(client.list(eventKind), 1000);
    expect(items.map(({ reason, message, count }) => [reason, message, count])).toEqual([
      [
        "HostPortConflict",
        "host port 22/TCP is not forwarded to this pod: a process on the host listens on that port",
        1,
      ],
    ]);
    listeningPorts = [];
    await clock.advance(31_000);
    expect(cluster.link.endpoints).toEqual(["10.42.0.5"]);
    cluster.stop();
  });

  test("adds HTTP listeners once an Ingress exists, and routes them to ready pods", async () => {
    const cluster = new TestCluster();
    const { client, clock, link } = cluster;
    const options = { client, clock, random: new SeededRandom(4), log: silentLog };
    const informers = new Informers(options);
    informers.start(cluster.signal);
    await cluster.createService("web", "10.43.0.7");
    await cluster.createEndpointSlice("web", [ready("10.42.0.5")]);
    await clock.complete(cluster.start({ http: { ...options, informers } }).ready, 5000);
    expect(link.states.at(-1)?.http).toEqual({ listeners: [], certificates: [], settings: {} });
    const defaultBackend = { service: { name: "web", port: { number: 80 } } };
    await client.create(ingressKind, { metadata: { namespace: "default", name: "web" }, spec: { defaultBackend } });
    const endpoints = () =>
      link.states.at(-1)?.http?.listeners.map(({ port, hosts }) => [port, hosts[0]?.routes[0]?.backends[0]?.endpoints]);
    const pod = { address: "10.42.0.5", port: 8080 };
    await cluster.until(() => endpoints()?.length === 2, "both ports");
    expect(endpoints()).toEqual([
      [80, [pod]],
      [443, [pod]],
    ]);
    await cluster.replaceEndpoints("web", []);
    await cluster.until(
      () => endpoints()?.[0]?.[1] !== undefined && JSON.stringify(endpoints()) === "[[80,[]],[443,[]]]",
      "no pod",
    );
    cluster.stop();
  });

  test("gates the Services of an app with --sync-writes, also one that was written by hand", async () => {
    const cluster = new TestCluster();
    const { client, clock, link } = cluster;
    const options = { client, clock, random: new SeededRandom(4), log: silentLog };
    const informers = new Informers(options);
    informers.start(cluster.signal);
    const of = (project: string) => ({ [composeProjectLabel]: project });
    const create = (name: string, project: string, metadata: object = {}) =>
      client.create(serviceKind, {
        metadata: { namespace: "default", name, ...metadata },
        spec: { selector: of(project) },
      });
    await create("by-hand", "shop");
    await create("blog", "blog", { labels: of("blog") });
    await create("web", "shop", { labels: of("shop"), annotations: { [syncWritesAnnotation]: "true" } });
    await clock.complete(cluster.start({ http: { ...options, informers } }).ready, 5000);
    const synced = () => link.states.at(-1)?.http?.syncedServices;
    expect(synced()).toEqual(["default/by-hand", "default/web"].map((service) => ({ service, app: "default/shop" })));
    await client.delete(serviceKind, { namespace: "default", name: "web" });
    await cluster.until(() => synced() === undefined, "no gate");
    cluster.stop();
  });

  test("waits for NetworkPolicies and applies their source restrictions to Ingress routes", async () => {
    const cluster = new TestCluster();
    const { client, clock, link } = cluster;
    const options = { client, clock, random: new SeededRandom(4), log: silentLog };
    const informers = new Informers(options);
    informers.start(cluster.signal);
    await cluster.createService("web", "10.43.0.7");
    await cluster.createEndpointSlice("web", [ready("10.42.0.5")]);
    const defaultBackend = { service: { name: "web", port: { number: 80 } } };
    await client.create(ingressKind, { metadata: { namespace: "default", name: "web" }, spec: { defaultBackend } });
    const proxy = cluster.start({ http: { ...options, informers }, waitsForNetworkPolicies: true });
    await clock.advance(5000);
    expect(link.states).toEqual([]);
    for (const allowed of [[], ["192.0.2.0/24"], undefined]) {
      proxy.setRestrictedPods(new Set(allowed && ["10.42.0.5"]), () => allowed);
      await clock.advance(1000);
    }
    expect(link.states.map(({ http }) => http?.listeners[0]?.hosts[0]?.routes[0]?.backends[0]?.filters)).toEqual([
      [{ type: "sources", allowed: [] }],
      [{ type: "sources", allowed: ["192.0.2.0/24"] }],
      undefined,
    ]);
    cluster.stop();
  });

  test("a pod of a headless Service counts as drained once its DNS record is removed", async () => {
    const cluster = new TestCluster();
    const { client, clock } = cluster;
    const options = { client, clock, random: new SeededRandom(4), log: silentLog };
    const informers = new Informers(options);
    const dns = {
      domain: "cluster.local",
      address: "10.43.0.10",
      forwards: [],
      namespaces: informers.of(namespaceKind),
      nodes: informers.of(nodeKind),
      configMaps: [informers.of(configMapKind)],
      log: silentLog,
    };
    informers.start(cluster.signal);
    await client.create(serviceKind, {
      metadata: { name: "db", namespace: "default" },
      spec: { clusterIP: "None", clusterIPs: ["None"] },
    });
    await cluster.createEndpointSlice("db", [ready("10.42.0.5")]);
    await clock.complete(cluster.start({ dns }).ready, 5000);
    const drainWait = cluster.startDrainWait("10.42.0.5");
    await cluster.settle();
    expect(drainWait.done).toBe(false);
    cluster.link.mode = "hold";
    await cluster.replaceEndpoints("db", [terminating("10.42.0.5")]);
    await cluster.settle();
    expect(drainWait.done).toBe(false);
    cluster.link.release();
    await cluster.settle();
    expect(drainWait.done).toBe(true);
    cluster.stop();
  });

  test("the state has DNS records for namespaces, nodes, Services and custom CoreDNS configuration", async () => {
    const cluster = new TestCluster();
    const { client, clock } = cluster;
    const informer = <T extends KubeObject>(kind: Kind<T>) => {
      const created = new Informer(kind, { client, clock, random: new SeededRandom(4), log: silentLog });
      created.run(cluster.signal);
      return created;
    };
    const events = new EventRecorder({ client, clock, log: silentLog, component: "kube-proxy" });
    await client.create(namespaceKind, { metadata: { name: "default" } });
    await cluster.createService("web", "10.43.0.9");
    const dns = {
      domain: "cluster.local",
      address: "10.43.0.10",
      forwards: [{ zone: "corp.example", servers: ["192.0.2.53:53"] }],
      namespaces: informer(namespaceKind),
      nodes: informer(nodeKind),
      configMaps: [informer(configMapKind)],
      log: silentLog,
      events,
    };
    await clock.complete(cluster.start({ dns }).ready, 5000);
    const dnsRecords = () => cluster.link.states.at(-1)?.names;
    expect(dnsRecords()).toMatchObject({
      domain: "cluster.local",
      addresses: ["10.43.0.10"],
      namespaces: ["default"],
      services: [{ name: "web", addresses: ["10.43.0.9"] }],
      hosts: [],
    });

    const mergePatch = "application/merge-patch+json";
    await client.patch(serviceKind, { namespace: "default", name: "web" }, mergePatch, {
      metadata: { annotations: { "compose.wherry.io/networks": "shared:backend" } },
    });
    for (const [copyOf, network] of [
      [null, "shared:backend"],
      ["shop", "default/backend"],
      [null, "shared:backend"],
    ] as const) {
      const metadata = { annotations: { "wherry.io/copy-of": copyOf } };
      await client.patch(namespaceKind, { name: "default" }, mergePatch, { metadata });
      await cluster.until(() => dnsRecords()?.services[0]?.networks?.[0] === network, `the network ${network}`);
    }

    await client.create(nodeKind, {
      metadata: { name: "boat" },
      status: { addresses: [{ type: "InternalIP", address: "192.0.2.7" }] },
    });
    await client.create(configMapKind, {
      metadata: { namespace: "kube-system", name: "coredns-custom" },
      data: {
        "a.override": "hosts {\n192.0.2.9 nas.lan\nfallthrough\n}\nacl",
        "b.server": "b.example { forward . 192.0.2.54 }",
        "c.override": "rewrite name regex (a) {2}",
      },
    });
    await cluster.until(() => dnsRecords()?.hosts?.length === 2, "the custom DNS records");
    expect(dnsRecords()).toMatchObject({
      hosts: [
        { address: "192.0.2.9", names: ["nas.lan"] },
        { address: "192.0.2.7", names: ["boat"] },
      ],
      forwards: [{ zone: "corp.example" }, { zone: "b.example", servers: ["192.0.2.54:53"] }],
    });
    const { items } = await clock.complete(client.list(eventKind), 1000);
    expect(items.map(({ reason, message }) => [reason, message])).toEqual([
      ["DNSConfigIgnored", `The cluster's DNS server does not support "acl"`],
      [
        "DNSConfigIgnored",
        `The cluster's DNS server ignores "rewrite name regex (a) {2}": the regular expression has no group {2}`,
      ],
    ]);
    cluster.stop();
  });
});

test("a server is on standby for the relay until its Node has been ready for a while, and when it shuts down", async () => {
  const cluster = new TestCluster();
  const { client, clock, link } = cluster;
  const roster = { claim: "c", revision: 1, servers: ["1"] };
  const settings = {
    address: "a",
    relayKey: "",
    clusterKey: "",
    server: "1",
    roster,
    listRevision: 1,
    published: nothingPublished,
  };
  const publicRelay = { synced: Promise.resolve(), current: () => settings, onChange() {} };
  await clock.complete(cluster.start({ nodeName: "boat", publicRelay }).ready, 5000);
  const isStandby = () => link.states.at(-1)?.publicRelay?.isStandby === true;
  expect(isStandby()).toBe(true);
  const status = { conditions: [{ type: "Ready", status: "True" }] };
  await client.create(nodeKind, { metadata: { name: "boat" }, status });
  await clock.advance(4000);
  expect(isStandby()).toBe(true);
  await cluster.until(() => !isStandby(), "the end of the standby");
  const metadata = { annotations: { [shutdownAnnotation]: "true" } };
  await client.patch(nodeKind, { name: "boat" }, "application/merge-patch+json", { metadata });
  await cluster.until(isStandby, "the standby");
  cluster.stop();
});
