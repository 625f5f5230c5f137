import { type ControllerOptions, runController } from "../../client/controller.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { rfc3339 } from "../../env/clock.ts";
import { type Service, serviceKind } from "../../kinds/core/service.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { ignoreNotFoundOrConflict } from "../../kinds/meta/status_error.ts";
import { type ControlContext, eventRecorder } from "../context.ts";

/** A Service has this condition, set to False, while one of its ports is not forwarded. */
const conditionType = "PortsServed";
const reason = "UnsupportedProtocol";

/**
 * Returns a message about the ports that are not forwarded, or undefined if there are none. A Service without a
 * ClusterIP uses only DNS, so any protocol works for it.
 */
function unservedPortsMessage({ spec }: Observed<Service>): string | undefined {
  if (spec.type === "ExternalName" || spec.clusterIP === "None") return undefined;
  const ports = (spec.ports ?? []).filter(({ protocol }) => protocol === "SCTP").map(({ port }) => `${port}/SCTP`);
  if (ports.length === 0) return undefined;
  const subject = ports.length === 1 ? `Port ${ports[0]} is` : `Ports ${ports.join(", ")} are`;
  return `${subject} not forwarded: Wherry supports only TCP and UDP. Connect to the pods directly, using the DNS names of a headless Service (clusterIP: None)`;
}

/** Reports Service ports whose protocol the proxy does not support, in an event and a condition. */
export function runUnsupportedPortReporter(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const services = informers.of(serviceKind);
  const events = eventRecorder(context, "service-ports");
  const queue = new WorkQueue(clock);
  const enqueue = (service: Observed<Service>) => {
    const hasCondition = service.status.conditions?.some(({ type }) => type === conditionType) === true;
    if (hasCondition || unservedPortsMessage(service) !== undefined)
      queue.add(`${service.metadata.namespace}/${service.metadata.name}`);
  };
  services.on({ add: enqueue, update: enqueue });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const service = services.byKey(key);
    if (service === undefined) return;
    const message = unservedPortsMessage(service);
    const before = service.status.conditions?.find(({ type }) => type === conditionType);
    if (before?.message === message) return;
    const copy = mutableCopy(service);
    const others = (copy.status.conditions ?? []).filter(({ type }) => type !== conditionType);
    const condition = message && {
      type: conditionType,
      status: "False",
      reason,
      message,
      lastTransitionTime: before?.lastTransitionTime ?? rfc3339(clock.now()),
    };
    copy.status.conditions = condition ? [...others, condition] : others;
    if (copy.status.conditions.length === 0) delete copy.status.conditions;
    if (message !== undefined) events.report(service, "Warning", reason, message);
    // On a conflict the cache is stale, and the pending watch event triggers another reconcile.
    await client.updateStatus(serviceKind, copy).catch(ignoreNotFoundOrConflict);
  };
  return runController({ ...context, name: "service-ports", queue, synced: [services.synced], reconcile }, signal);
}
