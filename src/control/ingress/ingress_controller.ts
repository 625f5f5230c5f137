import { type ControllerOptions, runController } from "../../client/controller.ts";
import { Pace } from "../../client/pace.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { describeError } from "../../env/log.ts";
import type { GatewayPort } from "../../ingress/gateway/gateway_objects.ts";
import type { GatewayReport } from "../../ingress/gateway/reports.ts";
import { ingressReadyCondition, portProblem } from "../../ingress/node_condition.ts";
import { ObservedRoutes } from "../../ingress/observed_routes.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { type Service, serviceKind } from "../../kinds/core/service.ts";
import { endpointSliceKind } from "../../kinds/discovery/endpoint_slice.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ingressClassKind } from "../../kinds/networking/ingress_class.ts";
import { tooLargeReason } from "../../wherry_api/networking/host_record.ts";
import { type ControlContext, eventRecorder } from "../context.ts";
import { ErrorCollector } from "../error_collector.ts";
import { jsonEqual } from "../json_equal.ts";
import type { ObservedPod } from "../pod_state.ts";
import { hostPortsOf } from "../services/load_balancer_plan.ts";
import { ensureBuiltInClasses } from "./built_in_classes.ts";
import {
  addressPoolServices,
  reconcileGatewayService,
  reconcilePortService,
  unusedPortServices,
} from "./gateway_addresses.ts";
import { GatewayPorts, needsAddressPool, serviceKeyOf } from "./gateway_ports.ts";
import { writeGatewayStatuses } from "./gateway_status_writer.ts";
import { HostReleaseTimers, writeHostRecords } from "./host_records.ts";
import type { HttpPorts } from "./http_ports.ts";
import { IngressStatusWriter } from "./ingress_status_writer.ts";
import { servingAddresses, takenIngressPorts } from "./serving_nodes.ts";

/** The only queue key. All objects are reconciled together, because they can conflict with each other. */
const singletonKey = "all";
/** The delay for batching changes, because related objects are usually written together. */
const coalesceMs = 100;
/** A periodic resync is needed because certificates expire without a watch event. */
const resyncMs = 3_600_000;
/**
 * The delay before a reconcile after an EndpointSlice changes. The delay is long because endpoints change often, and
 * this controller needs them only to warn about routes that are too large for the ingress proxy's configuration.
 */
const endpointsDelayMs = 30_000;

interface IngressContext extends ControlContext {
  readonly httpPorts?: HttpPorts | undefined;
  /** If true, each Gateway gets a dedicated address from the load balancer pool. */
  readonly hasAddressPool?: boolean;
}

/**
 * Creates the built-in IngressClass and GatewayClass objects, writes the status of Ingresses and Gateway API objects,
 * and records which namespace owns each hostname.
 */
export async function runIngressController(context: IngressContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock, hasAddressPool = false } = context;
  const classes = informers.of(ingressClassKind);
  const services = informers.of(serviceKind);
  const slices = informers.of(endpointSliceKind);
  const nodes = informers.of(nodeKind);
  const pods = informers.of(podKind);
  const queue = new WorkQueue(clock);
  const enqueue = () => queue.addAfter(singletonKey, coalesceMs);
  const pace = new Pace(clock, signal);
  // Host ownership records have a separate queue, so that a failing status write does not delay them.
  const hostRecordQueue = new WorkQueue(clock);
  const enqueueBoth = () => {
    hostRecordQueue.addAfter(singletonKey, coalesceMs);
    enqueue();
  };
  let latestGatewayPorts: GatewayPorts | undefined;
  const routes = new ObservedRoutes(
    {
      ...context,
      services,
      slices,
      portProblem: (port) => latestGatewayPorts?.reachabilityProblem(port),
    },
    (change) => (change === "openAddition" ? pace.defer(enqueueBoth) : enqueueBoth()),
    signal,
  );
  let serviceErrors = new Map<string, string>();
  const events = eventRecorder(context, "ingress-controller");
  const statusWriter = new IngressStatusWriter(context, events);
  /** The UIDs of the Gateway API objects that have already been reported as too large for the proxy's configuration. */
  let warnedUids = new Set<string>();
  let hasEnsuredClasses = false;
  let hasServedRoutes = false;
  queue.add(singletonKey);
  hostRecordQueue.add(singletonKey);

  services.on({
    add: enqueue,
    update: (service, old) => !jsonEqual(routingFields(service), routingFields(old)) && enqueue(),
    delete: enqueue,
  });
  const enqueueAfterEndpointChange = () => hasServedRoutes && queue.addAfter(singletonKey, endpointsDelayMs);
  slices.on({
    add: enqueueAfterEndpointChange,
    update: enqueueAfterEndpointChange,
    delete: enqueueAfterEndpointChange,
  });
  nodes.on({
    add: enqueue,
    update: (node, old) => !jsonEqual(servingStateOf(node), servingStateOf(old)) && enqueue(),
    delete: enqueue,
  });

  const hasHostPorts = (pod: ObservedPod) => hostPortsOf(pod).length > 0;
  const enqueueIfHostPorts = (pod: ObservedPod) => hasHostPorts(pod) && enqueue();
  pods.on({ add: enqueueIfHostPorts, update: enqueueIfHostPorts, delete: enqueueIfHostPorts });

  const reconcileServices = async (gateways: readonly GatewayReport[], failures: ErrorCollector) => {
    const errors = new Map<string, string>();
    const writeService = (port: GatewayPort | undefined, work: () => Promise<void>) =>
      failures.attempt(() =>
        work().catch((error: unknown) => {
          errors.set((port && serviceKeyOf(port, hasAddressPool)) ?? "", describeError(error));
          throw error;
        }),
      );
    const kernelForwardedPorts = hasAddressPool
      ? []
      : gateways
          .flatMap((report) => report.ports)
          .filter((port) => port.proxyPort === undefined && !needsAddressPool(port));
    const formerPoolServices = hasAddressPool ? [] : addressPoolServices(services.list(), gateways);
    for (const { metadata } of [...formerPoolServices, ...unusedPortServices(services.list(), kernelForwardedPorts)])
      await failures.attempt(() => client.delete(serviceKind, metadata));
    for (const port of kernelForwardedPorts) await writeService(port, () => reconcilePortService(client, port));
    for (const report of hasAddressPool ? gateways : [])
      await writeService(report.ports[0], () => reconcileGatewayService(client, report, nodes.list()));
    serviceErrors = errors;
  };

  const reconcile: ControllerOptions["reconcile"] = async () => {
    if (!hasEnsuredClasses) await ensureBuiltInClasses(context, classes.list());
    hasEnsuredClasses = true;
    const hostPortPods = pods.list().filter(hasHostPorts);
    const gatewayPorts = new GatewayPorts({
      hasAddressPool,
      services: services.list(),
      nodes: nodes.list(),
      hostPortPods,
      serviceErrors,
    });
    latestGatewayPorts = gatewayPorts;
    const observed = pace.run(() => routes.routesWithShedReports());
    for (const { object, message } of observed.warnings)
      if (!warnedUids.has(object.metadata.uid)) events.report(object, "Warning", tooLargeReason, message);
    warnedUids = new Set(observed.warnings.map(({ object }) => object.metadata.uid));
    hasServedRoutes = observed.ingresses.served.length + observed.gateways.routes.length > 0;
    const ingressPorts = observed.ingresses.served.length > 0 ? [80, 443] : [];
    context.httpPorts?.set([...ingressPorts, ...observed.gateways.listeners.map(({ port }) => port)]);
    const addresses = servingAddresses(nodes.list());
    const takenPorts = takenIngressPorts(nodes.list(), services.list(), hostPortPods);
    const portProblems = [
      ...nodes.list().flatMap((node) => portProblem(node) ?? []),
      ...new Set(takenPorts.flatMap(({ message }) => message ?? [])),
    ];
    const failures = new ErrorCollector();
    const currentIngresses = routes.hosts.ingresses();
    const nodeState = { addresses, takenPorts, portProblems, classes: classes.list() };
    const statusRetryMs = await statusWriter.update(observed.ingresses, currentIngresses, nodeState, failures);
    await reconcileServices(observed.gateways.gateways, failures);
    await writeGatewayStatuses(context, observed.gateways, (report) => gatewayPorts.addresses(report), failures);
    failures.throwFirst();
    return { requeueAfterMs: statusRetryMs ?? resyncMs };
  };

  const releaseTimers = new HostReleaseTimers();
  const reconcileHostRecords: ControllerOptions["reconcile"] = async () => {
    const owners = routes.owners();
    const { released, nextInMs } = releaseTimers.update(owners.unusedHosts(), clock.now());
    await writeHostRecords(context.client, owners, routes.hosts.namespaces.list(), released);
    return nextInMs === undefined ? undefined : { requeueAfterMs: nextInMs };
  };

  await Promise.all([
    runController(
      { ...context, name: "ingress", queue, synced: [routes.synced, nodes.synced, pods.synced], reconcile },
      signal,
    ),
    runController(
      {
        ...context,
        name: "host-owners",
        queue: hostRecordQueue,
        synced: [routes.hosts.synced],
        reconcile: reconcileHostRecords,
      },
      signal,
    ),
  ]);
}

const servingStateOf = (node: Observed<Node>) => [
  servingAddresses([node]),
  portProblem(node),
  node.status.conditions
    ?.filter(({ type }) => type === "Ready" || type === ingressReadyCondition)
    .map(({ status }) => status),
];
const routingFields = ({ metadata, spec, status }: Observed<Service>) => [
  metadata.annotations,
  spec.ports,
  spec.type,
  spec.externalName,
  spec.clusterIP,
  status.loadBalancer,
  status.conditions,
];
