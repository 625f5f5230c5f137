/**
 * Closes a Compose service's published port when a password or an allow-list is added to its domain outside a deploy,
 * as with `annotate`, a route of the owner's or a Traefik Middleware. See "Local ports" in apps/deploy/plan/DESIGN.md.
 */
import { type ControllerOptions, runController } from "../../client/controller.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { type Service, serviceKind } from "../../kinds/core/service.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { ingressRouteKind, middlewareKind } from "../../kinds/traefik/objects.ts";
import {
  bypassEntriesOf,
  type ComposePort,
  composePortsOf,
  composeText,
  isComposeLoadBalancer,
  isExposed,
  publicEntryOf,
  reasonText,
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
    if (services.list(namespace).some(isComposeLoadBalancer)) queue.add(namespace);
  };
  services.on({ add: enqueue, update: enqueue });
  ingresses.on({ add: enqueue, update: enqueue });
  ingressRoutes?.on({ add: enqueue, update: enqueue });
  middlewares?.on({ add: enqueue, update: enqueue });
  deployments.on({ add: enqueue, update: enqueue });
  daemonSets.on({ add: enqueue, update: enqueue });

  const review = async (service: Observed<Service>, ports: readonly ComposePort[]) => {
    const exposed = ports.filter(isExposed);
    const stored = entriesOf(service, bypassedProtectionsAnnotation);
    // Only an earlier release leaves a Service without the list. What it has opened stays open.
    const bypassed = stored ?? exposed.flatMap(bypassEntriesOf);
    const toClose = exposed.filter((port) => bypassEntriesOf(port).some((entry) => !bypassed.includes(entry)));
    if (stored !== undefined && toClose.length === 0) return;
    const copy = mutableCopy(service);
    const local = [...localPortsOf(service), ...toClose.map(({ port }) => port)];
    copy.metadata.annotations = {
      ...copy.metadata.annotations,
      [bypassedProtectionsAnnotation]: formatEntries(bypassed),
      ...(toClose.length > 0 && { [localPortsAnnotation]: formatEntries(local) }),
    };
    await client.update(serviceKind, copy);
    for (const port of toClose) {
      const message = `Port ${composeText(port.port)} is now served only at 127.0.0.1, because it ${reasonText(port)}. To open it, write "${publicEntryOf(port)}" in ports, and deploy`;
      events.report(service, "Normal", "PortClosed", message);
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
    for (const service of around.services) {
      const own = ports.filter(
        ({ publisher }) => publisher.kind === "Service" && publisher.name === service.metadata.name,
      );
      if (own.length > 0) await review(service, own);
    }
  };
  const synced = [services, ingresses, ingressRoutes, middlewares, deployments, daemonSets].flatMap(
    (one) => one?.synced ?? [],
  );
  return runController({ ...context, name: "protected-ports", queue, synced, reconcile }, signal);
}
