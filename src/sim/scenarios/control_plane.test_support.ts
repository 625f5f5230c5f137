import { createApiCore } from "../../api/registry/api_core.ts";
import { ensureSystemObjects } from "../../api/registry/system_objects.ts";
import { Client } from "../../client/client.ts";
import { Informers } from "../../client/informers.ts";
import type { Transport } from "../../client/transport.ts";
import { runFakeNode } from "../../control/cluster.test_support.ts";
import { runAllControllers } from "../../control/controllers.ts";
import type { ApiServiceContext } from "../../control/extensions/api_service.ts";
import { findFreePodCidr } from "../../control/nodes/node_ipam.ts";
import { startScheduler } from "../../control/scheduler/scheduler.ts";
import { rfc3339, rfc3339Micro, sleep } from "../../env/clock.ts";
import { allKinds } from "../../kinds/all.ts";
import { leaseKind } from "../../kinds/coordination/lease.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { KindRegistry } from "../../kinds/registry.ts";
import { componentIdentity, inProcessTransport } from "../../server/api/in_process_transport.ts";
import { openEmbeddedStore } from "../../store/embedded_store.ts";
import { SimulatedDisk } from "../devices/disk.ts";
import type { Simulation } from "../simulation.ts";

export interface ControlPlaneOptions {
  /** Virtual milliseconds until a pod is ready on its node. */
  readonly readyAfterMs?: () => number | undefined;
  /** Called for every request of the controllers and the scheduler. */
  readonly onCall?: (line: string) => void;
  /** Checks whether an extension API server is available. If omitted, APIServices are not reconciled. */
  readonly checkExtension?: ApiServiceContext["checkExtension"];
  /** If true, only the API server's own controllers run. */
  readonly onlyApi?: boolean;
}

/** Starts the real store, API, controllers and scheduler in virtual time. Nodes are fakes. */
export async function startControlPlane(sim: Simulation, options: ControlPlaneOptions = {}) {
  const { clock, log } = sim;
  const random = sim.random.fork();
  const disk = new SimulatedDisk({ random: sim.random.fork() });
  const opening = openEmbeddedStore({ disk, clock, random, log, directory: "/data/store" });
  const store = await clock.complete(opening, 60_000, "the store");
  const kinds = new KindRegistry(allKinds);
  const core = createApiCore({
    store,
    kinds,
    clock,
    random,
    log,
    serviceCidr: "10.43.0.0/16",
    nodePortRange: { first: 30_000, last: 32_767 },
  });
  const system = { serviceCidr: "10.43.0.0/16", addresses: ["192.0.2.1"], port: 6443 };
  await clock.complete(ensureSystemObjects(core, system), 60_000, "the system's objects");
  await clock.complete(core.refreshKinds(), 60_000, "the CRDs");
  const transportOf = (name: string) => inProcessTransport(core, componentIdentity(name, "system:masters"), name);
  const client = new Client(transportOf("test"));
  const clientWithCallObserver = (name: string) => new Client(withCallObserver(transportOf(name), options.onCall));
  const context = { clock, random, log };
  const controllerContext = { ...context, client: clientWithCallObserver("system:kube-controller-manager") };
  const { checkExtension } = options;
  const podCidrs = new Map<string, string>();
  const allocatePodCidr = async (name: string) => {
    const podCidr = podCidrs.get(name) ?? findFreePodCidr("10.42.0.0/16", new Set(podCidrs.values())) ?? "";
    podCidrs.set(name, podCidr);
    return podCidr;
  };
  const cluster = { kinds, allocatePodCidr, clusterCidr: "10.42.0.0/16", clusterCaPem: "fake CA certificate" };
  const onlyApi = options.onlyApi ?? false;
  runAllControllers(
    { ...controllerContext, ...cluster, onlyApi, ...(checkExtension ? { checkExtension } : {}) },
    sim.signal,
  );
  startScheduler({ ...context, client: clientWithCallObserver("system:kube-scheduler") }, sim.signal);
  const informers = new Informers({ ...context, client });
  informers.start(sim.signal);

  /** Advances virtual time until the promise settles. */
  const complete = <T>(work: Promise<T>) => clock.complete(work, 60_000);
  return {
    client,
    informers,
    core,
    kinds,
    store,
    clock,
    complete,
    /** Adds a fake node that runs pods and renews its Lease. Returns a function that stops the Lease renewals. */
    async addNode(name: string) {
      const node = await complete(
        client.create(nodeKind, {
          metadata: { name, labels: { "kubernetes.io/hostname": name } },
          spec: { taints: [{ key: "node.kubernetes.io/not-ready", effect: "NoSchedule" }] },
        }),
      );
      const heartbeats = new AbortController();
      sim.signal.addEventListener("abort", () => heartbeats.abort(), { once: true });
      runFakeNode(
        { client, informers, clock },
        { nodeName: name, bindsPods: false, readyAfterMs: options.readyAfterMs ?? (() => 1000) },
      );
      const copy = mutableCopy(await complete(client.get(nodeKind, { name: node.metadata.name })));
      const time = rfc3339(clock.now());
      const amounts = { cpu: "4", memory: "8Gi", pods: "110" };
      copy.status = {
        ...copy.status,
        capacity: amounts,
        allocatable: amounts,
        conditions: [{ type: "Ready", status: "True", lastHeartbeatTime: time, lastTransitionTime: time }],
      };
      await complete(client.updateStatus(nodeKind, copy));
      const runLeaseRenewals = async () => {
        const leaseKey = { namespace: "kube-node-lease", name };
        await client.create(leaseKind, { metadata: leaseKey, spec: { holderIdentity: name } });
        while (!heartbeats.signal.aborted) {
          const body = { spec: { renewTime: rfc3339Micro(clock.now()) } };
          await client.patch(leaseKind, leaseKey, "application/merge-patch+json", body);
          await sleep(clock, 10_000, heartbeats.signal);
        }
      };
      runLeaseRenewals().catch((error: unknown) =>
        log.warn("a fake node stopped renewing its Lease", { error: String(error) }),
      );
      return () => heartbeats.abort();
    },
  };
}

function withCallObserver(transport: Transport, onCall: ControlPlaneOptions["onCall"]): Transport {
  return {
    send(call, signal) {
      const { verb, resource, subresource, namespace, name } = call;
      onCall?.([verb, resource.plural, subresource, namespace, name].filter(Boolean).join(" "));
      return transport.send(call, signal);
    },
    watch: (call, signal) => transport.watch(call, signal),
  };
}
