import { describe, expect, test } from "bun:test";
import { getEventListeners } from "node:events";
import { Client } from "../client/client.ts";
import type { Log } from "../env/log.ts";
import { namespaceKind } from "../kinds/core/namespace.ts";
import { nodeKind } from "../kinds/core/node.ts";
import { type Pod, podKind } from "../kinds/core/pod.ts";
import type { Observed } from "../kinds/kind.ts";
import { networkPolicyKind } from "../kinds/networking/network_policy.ts";
import { VirtualClock } from "../sim/clock.ts";
import { SimPolicies } from "../sim/devices/policies.ts";
import { FakeApi } from "../sim/fake_api.ts";
import { SeededRandom } from "../sim/random.ts";
import { PolicyController } from "./controller.ts";

const silent: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silent };

class PolicyFixture {
  readonly clock = new VirtualClock();
  readonly api = new FakeApi(this.clock, new SeededRandom(1));
  readonly client = new Client(this.api);
  readonly firewall = new SimPolicies();
  readonly #stop = new AbortController();
  readonly controller = new PolicyController({
    client: this.client,
    clock: this.clock,
    random: new SeededRandom(2),
    log: silent,
    firewall: this.firewall,
    nodeName: "n1",
    node: { podCidr: "10.42.0.0/24", clusterCidr: "10.42.0.0/16", bridge: "wherry0" },
  });

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.clock.advance(60_000);
  }

  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  async start(): Promise<void> {
    await this.client.create(namespaceKind, { metadata: { name: "shop" } });
    void this.controller.run(this.#stop.signal);
    await this.clock.advance(1000);
  }

  createPod(name: string): Promise<Observed<Pod>> {
    const spec = { nodeName: "n1", containers: [{ name: "main", image: "tide:1" }] };
    return this.client.create(podKind, { metadata: { name, namespace: "shop", labels: { app: name } }, spec });
  }

  async createDenyPolicy(): Promise<void> {
    await this.client.create(networkPolicyKind, {
      metadata: { name: "deny", namespace: "shop" },
      spec: { podSelector: {}, policyTypes: ["Ingress"] },
    });
  }

  get restrictedPodIps(): string[] {
    return [...(this.firewall.view?.sets.get("ingress")?.elements.keys() ?? [])];
  }
}

describe("NetworkPolicies on a node", () => {
  test("cause no pod or namespace watches and no kernel rules while no policy exists", async () => {
    await using fixture = new PolicyFixture();
    await fixture.start();
    const pod = await fixture.createPod("web");
    await fixture.controller.waitUntilEnforced(pod, "10.42.0.2");
    const requestCount = () => fixture.api.calls.filter((call) => /^(list|watch) (pods|namespaces)/.test(call)).length;
    expect([requestCount(), fixture.firewall.view]).toEqual([0, undefined]);
    await fixture.createDenyPolicy();
    await fixture.clock.advance(1000);
    expect(fixture.restrictedPodIps).toEqual(["10.42.0.2"]);
    await fixture.client.delete(networkPolicyKind, { namespace: "shop", name: "deny" });
    await fixture.clock.advance(1000);
    expect(fixture.firewall.view).toBeUndefined();
    const before = requestCount();
    await fixture.createPod("other");
    await fixture.clock.advance(600_000);
    expect(requestCount()).toBe(before);
  });

  test("are enforced before a pod joins the network, even if the pod's IP is not in the API yet", async () => {
    await using fixture = new PolicyFixture();
    await fixture.start();
    await fixture.createDenyPolicy();
    await fixture.clock.advance(1000);
    fixture.firewall.applyError = "nft says no";
    const pod = await fixture.createPod("web");
    let isEnforced = false;
    const enforcement = fixture.controller.waitUntilEnforced(pod, "10.42.0.2").then(() => {
      isEnforced = true;
    });
    await fixture.clock.advance(20_000);
    expect(isEnforced).toBe(false);
    expect((await fixture.controller.checkAndRepair(/* checkKernel */ false)).problems).toEqual([
      "NetworkPolicies are not enforced: nft says no",
    ]);
    fixture.firewall.applyError = undefined;
    await fixture.clock.advance(6000);
    await enforcement;
    expect(fixture.restrictedPodIps).toEqual(["10.42.0.2"]);
    expect((await fixture.controller.checkAndRepair(/* checkKernel */ false)).problems).toEqual([]);
    fixture.controller.releasePod(pod.metadata.uid);
    await fixture.clock.advance(1000);
    expect(fixture.restrictedPodIps).toEqual([]);
  });

  test("allow egress to the nodes that serve Ingresses if a rule allows the ingress-nginx namespace", async () => {
    await using fixture = new PolicyFixture();
    await fixture.start();
    const to = [{ namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": "ingress-nginx" } } }];
    await fixture.client.create(networkPolicyKind, {
      metadata: { name: "out", namespace: "shop" },
      spec: { podSelector: {}, egress: [{ to }] },
    });
    const node = await fixture.client.create(nodeKind, { metadata: { name: "n2" } });
    await fixture.clock.complete(
      fixture.controller.waitUntilEnforced(await fixture.createPod("web"), "10.42.0.2"),
      5000,
    );
    const rules = () => [...(fixture.firewall.view?.chains.values() ?? [])].join();
    expect(rules()).not.toContain("192.0.2.2");
    const status = {
      addresses: [{ type: "InternalIP", address: "192.0.2.2" }],
      conditions: [{ type: "IngressReady", status: "True" }],
    };
    await fixture.client.updateStatus(nodeKind, { metadata: { name: node.metadata.name }, status });
    await fixture.clock.advance(1000);
    expect(rules()).toContain("192.0.2.2 . 443");
  });

  test("delay a static pod for only a few seconds while the API is unavailable", async () => {
    await using fixture = new PolicyFixture();
    fixture.api.intercept = () => {
      throw new Error("no quorum");
    };
    const spec = { containers: [{ name: "main", image: "tide:1" }] };
    const annotations = { "kubernetes.io/config.source": "file" };
    const metadata = { name: "web-n1", namespace: "shop", uid: "u1", resourceVersion: "", annotations };
    const kind = { apiVersion: "v1", kind: "Pod" };
    const pod: Observed<Pod> = { ...kind, metadata: { ...metadata, creationTimestamp: "" }, spec, status: {} };
    const running = fixture.controller.run(fixture.signal);
    await fixture.clock.complete(fixture.controller.waitUntilEnforced(pod, "10.42.0.2"), 11_000);
    expect(fixture.firewall.applyCount).toBe(0);
    void running;
  });

  test("are not reapplied after irrelevant pod changes", async () => {
    await using fixture = new PolicyFixture();
    await fixture.start();
    await fixture.createDenyPolicy();
    const pod = await fixture.createPod("web");
    await fixture.clock.complete(fixture.controller.waitUntilEnforced(pod, "10.42.0.2"), 5000);
    await fixture.clock.advance(1000);
    const { applyCount } = fixture.firewall;
    const status = { phase: "Running", podIP: "10.42.0.2" };
    await fixture.client.updateStatus(podKind, { ...pod, status } as Pod);
    await fixture.clock.advance(1000);
    expect(fixture.firewall.applyCount - applyCount).toBeLessThanOrEqual(1);
    await fixture.client.patch(podKind, { namespace: "shop", name: "web" }, "application/merge-patch+json", {
      metadata: { annotations: { seen: "yes" } },
    });
    await fixture.clock.advance(1000);
    expect(fixture.firewall.applyCount - applyCount).toBeLessThanOrEqual(1);
  });
});

test("applying policy changes does not leak abort listeners", async () => {
  await using fixture = new PolicyFixture();
  await fixture.start();
  const listenersBefore = getEventListeners(fixture.signal, "abort").length;
  await fixture.createDenyPolicy();
  await fixture.clock.advance(1000);
  expect(fixture.firewall.view).toBeDefined();
  expect(getEventListeners(fixture.signal, "abort")).toHaveLength(listenersBefore);
});
