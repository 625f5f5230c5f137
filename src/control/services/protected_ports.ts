/**
 * Closes a Compose service's published port when a password or an allow-list is added to its domain outside a deploy,
 * as with `annotate`, a route of the owner's or a Traefik Middleware. See "Local ports" in apps/plan/DESIGN.md.
 */
import { type ControllerOptions, runController } from "../../client/controller.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { type DaemonSet, daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { type Deployment, deploymentKind } from "../../kinds/apps/deployment.ts";
import { type Service, serviceKind } from "../../kinds/core/service.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { ingressRouteKind, middlewareKind } from "../../kinds/traefik/objects.ts";
import { tryParseJson } from "../../lib/json/try_parse.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import {
  bypassEntriesOf,
  type ComposePort,
  composePortsOf,
  composeText,
  isExposed,
  publicEntryOf,
  reasonText,
  withLoopbackHostPorts,
} from "../../wherry_api/deploy/compose_ports.ts";
import { ingressOfRoute } from "../../wherry_api/networking/ingress_route.ts";
import {
  bypassedProtectionsAnnotation,
  entriesOf,
  formatEntries,
  localPortsAnnotation,
  localPortsOf,
} from "../../wherry_api/networking/local_ports.ts";
import { type ControlContext, eventRecorder } from "../context.ts";

const lastAppliedAnnotation = "kubectl.kubernetes.io/last-applied-configuration";

/** The Service of published ports, or the workload if they are host ports. */
type Publisher = Observed<Service> | Observed<Deployment> | Observed<DaemonSet>;

const isOfCompose = ({ metadata }: Observed<Service>) => metadata.labels?.[composeProjectLabel] !== undefined;

function annotated<T extends Publisher>(object: T, key: string, value: string): T {
  const annotations = { ...object.metadata.annotations, [key]: value };
  return { ...object, metadata: { ...object.metadata, annotations } };
}

function withClosedPorts<T extends Publisher>(publisher: T, ports: readonly ComposePort[]): T {
  if (publisher.kind === serviceKind.kind) {
    const local = [...localPortsOf(publisher), ...ports.map(({ port }) => port)];
    return annotated(publisher, localPortsAnnotation, formatEntries(local));
  }
  const closed = withLoopbackHostPorts(publisher, ports);
  // A deploy that opens the port removes the address only if it is in the last applied configuration.
  const applied = tryParseJson(publisher.metadata.annotations?.[lastAppliedAnnotation]);
  if (applied === undefined) return closed;
  return annotated(closed, lastAppliedAnnotation, JSON.stringify(withLoopbackHostPorts(applied, ports)));
}

export function runProtectedPortsController(
  context: ControlContext & { readonly ingress?: boolean },
  signal: AbortSignal,
): Promise<void> {
  const { client, informers, clock } = context;
  const services = informers.of(serviceKind);
  const ingresses = informers.of(ingressKind);
  // Traefik's objects have no effect unless the nodes serve Ingresses.
  const ingressRoutes = context.ingress ? informers.of(ingressRouteKind).makeOptional() : undefined;
  const middlewares = context.ingress ? informers.of(middlewareKind).makeOptional() : undefined;
  const deployments = informers.of(deploymentKind);
  const daemonSets = informers.of(daemonSetKind);
  const events = eventRecorder(context, "protected-ports");
  const queue = new WorkQueue(clock);
  const enqueue = ({ metadata }: { readonly metadata: { readonly namespace?: string | undefined } }) => {
    const { namespace = "" } = metadata;
    if (services.list(namespace).some(isOfCompose)) queue.add(namespace);
  };
  services.on({ add: enqueue, update: enqueue });
  ingresses.on({ add: enqueue, update: enqueue });
  ingressRoutes?.on({ add: enqueue, update: enqueue });
  middlewares?.on({ add: enqueue, update: enqueue });
  deployments.on({ add: enqueue, update: enqueue });
  daemonSets.on({ add: enqueue, update: enqueue });

  const review = async <T extends Publisher>(
    publisher: T,
    all: readonly ComposePort[],
    update: (changed: T) => Promise<unknown>,
  ) => {
    const { kind, metadata } = publisher;
    const own = all.filter((port) => port.publisher.kind === kind && port.publisher.name === metadata.name);
    // Most host ports have the owner's address, so their workload needs no list.
    const ports = own.filter(({ isChosen }) => kind === serviceKind.kind || !isChosen);
    if (ports.length === 0) return;
    const exposed = ports.filter(isExposed);
    const stored = entriesOf(publisher, bypassedProtectionsAnnotation);
    // Only a version before 0.7.0 leaves a publisher without the list. What it has opened stays open.
    const bypassed = stored ?? exposed.flatMap(bypassEntriesOf);
    const toClose = exposed.filter((port) => bypassEntriesOf(port).some((entry) => !bypassed.includes(entry)));
    if (stored !== undefined && toClose.length === 0) return;
    const marked = annotated(publisher, bypassedProtectionsAnnotation, formatEntries(bypassed));
    await update(toClose.length === 0 ? marked : withClosedPorts(marked, toClose));
    for (const port of toClose) {
      const message = `Port ${composeText(port.port)} is now served only at 127.0.0.1, because it ${reasonText(port)}. To open it, write "${publicEntryOf(port)}" in ports, and deploy`;
      events.report(publisher, "Normal", "PortClosed", message);
    }
  };

  const reconcile: ControllerOptions["reconcile"] = async (namespace) => {
    const around = {
      services: services.list(namespace),
      ingresses: [
        ...ingresses.list(namespace),
        ...(ingressRoutes?.list(namespace) ?? []).map((route) => ingressOfRoute(route)),
      ],
      middlewares: middlewares?.list(namespace) ?? [],
    };
    const ports = [
      ...deployments.list(namespace).flatMap((one) => composePortsOf(deploymentKind.kind, one, around)),
      ...daemonSets.list(namespace).flatMap((one) => composePortsOf(daemonSetKind.kind, one, around)),
    ];
    for (const service of around.services)
      await review(service, ports, (changed) => client.update(serviceKind, mutableCopy(changed)));
    for (const deployment of deployments.list(namespace))
      await review(deployment, ports, (changed) => client.update(deploymentKind, mutableCopy(changed)));
    for (const daemonSet of daemonSets.list(namespace))
      await review(daemonSet, ports, (changed) => client.update(daemonSetKind, mutableCopy(changed)));
  };
  const synced = [services, ingresses, ingressRoutes, middlewares, deployments, daemonSets].flatMap(
    (one) => one?.synced ?? [],
  );
  return runController({ ...context, name: "protected-ports", queue, synced, reconcile }, signal);
}
