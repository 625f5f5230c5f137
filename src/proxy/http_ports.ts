import type { Client } from "../client/client.ts";
import type { EventRecorder } from "../client/events.ts";
import { retryOnConflict } from "../client/retry_on_conflict.ts";
import { type Clock, rfc3339, sleep } from "../env/clock.ts";
import { describeError, type Log } from "../env/log.ts";
import { keptPortProblem } from "../ingress/http_state.ts";
import { ingressReadyCondition, portAdvice, unavailablePortsAnnotation } from "../ingress/node_condition.ts";
import { nodeKind } from "../kinds/core/node.ts";
import { mutableCopy } from "../kinds/kind.ts";
import type { HostListeningPort, ProxyLink, ProxyState } from "./state.ts";

export interface HttpPortsOptions {
  readonly client: Client;
  readonly events: EventRecorder;
  readonly clock: Clock;
  readonly log: Log;
  readonly nodeName: string;
}

/**
 * How often to check the ports. Polling is needed because there is no notification when another process binds or
 * releases a port.
 */
const pollIntervalMs = 30_000;

/**
 * Wraps the link to the proxy process, and maintains the node's IngressReady condition until `signal` is aborted. The
 * condition reports whether the HTTP ports are open or held by another process. It is absent while the proxy has no
 * HTTP port.
 */
export function withHttpPortStatus(link: ProxyLink, options: HttpPortsOptions, signal: AbortSignal): ProxyLink {
  const { log, clock } = options;
  // The ports in the last applied state, joined into a string to detect changes. Empty if there are no ports.
  let portsKey: string | undefined;
  let isConditionRemoved = false;
  let inFlight: Promise<void> | undefined;
  const check = async () => {
    if (portsKey === undefined) return;
    if (portsKey === "") {
      if (!isConditionRemoved) await removeCondition(options);
      isConditionRemoved = true;
      return;
    }
    const { http } = (await link.status?.()) ?? {};
    const listeners = http?.listeners ?? [];
    const problems = listeners.flatMap(({ port, problem }) =>
      problem === undefined ? [] : [[port, problem] as const],
    );
    const isOnlyKept = listeners.every(({ port, problem }) => [undefined, keptPortProblem(port)].includes(problem));
    isConditionRemoved = false;
    // Compare with the Node every time, because a concurrent report of the kubelet can overwrite the condition.
    await updateCondition(
      options,
      problems,
      isOnlyKept ? "" : portAdvice,
      problems.length < listeners.length || listeners.length === 0,
    );
  };
  const tryCheck = () => {
    inFlight ??= check()
      .catch((error: unknown) =>
        log.debug("cannot report the state of the node's HTTP ports", { error: describeError(error) }),
      )
      .finally(() => {
        inFlight = undefined;
      });
    return inFlight;
  };
  const poll = async () => {
    while (!signal.aborted) {
      await sleep(clock, pollIntervalMs, signal);
      await tryCheck();
    }
  };
  poll();
  return {
    async apply(state: ProxyState) {
      await link.apply(state);
      const { listeners = [], hasForwardedPorts } = state.http ?? {};
      // Forwarded ports are the TCP and UDP ports of Gateways. They have no HTTP listener, but still need the
      // condition.
      const newPortsKey = [...listeners.map(({ port }) => port), ...(hasForwardedPorts ? ["forwarded"] : [])].join();
      if (newPortsKey === portsKey) return;
      portsKey = newPortsKey;
      // A check that is in flight may have read the status before this state was applied. Wait for that check, then run
      // another.
      void (inFlight?.then(tryCheck) ?? tryCheck());
    },
  };
}

/**
 * Wraps `listeningPorts` so that its result omits the proxy's own HTTP ports. Those ports do not count as taken,
 * because a pod or Service may take them over, for example to run another Ingress controller.
 */
export function excludingProxyHttpPorts(
  listeningPorts: () => Promise<readonly HostListeningPort[]>,
  link: ProxyLink,
): () => Promise<readonly HostListeningPort[]> {
  return async () => {
    const status = await link.status?.().catch(() => undefined);
    const proxyPorts =
      status?.http?.listeners.filter(({ problem }) => problem === undefined).map(({ port }) => port) ?? [];
    return (await listeningPorts()).filter(({ protocol, port }) => protocol !== "TCP" || !proxyPorts.includes(port));
  };
}

/** A condition that outlived its ports would be taken for the state of the next Ingress's ports. */
function removeCondition({ client, nodeName }: HttpPortsOptions): Promise<void> {
  return retryOnConflict(async () => {
    const node = mutableCopy(await client.get(nodeKind, { name: nodeName }));
    const { conditions = [] } = node.status;
    node.status.conditions = conditions.filter(({ type }) => type !== ingressReadyCondition);
    if (node.status.conditions.length < conditions.length) await client.updateStatus(nodeKind, node);
  }, Number.POSITIVE_INFINITY);
}

async function updateCondition(
  { client, events, clock, log, nodeName }: HttpPortsOptions,
  problems: readonly (readonly [port: number, problem: string])[],
  advice: string,
  isServing: boolean,
): Promise<void> {
  const text = problems.map(([, problem]) => problem).join("; ");
  const message = problems.length === 0 ? "the ports for Ingresses and Gateways are open" : text + advice;
  const reason = problems.length === 0 ? "PortsOpen" : "PortTaken";
  const ports = problems.length === 0 ? null : JSON.stringify({ message, ports: problems });
  // The kubelet also updates the node's status.
  await retryOnConflict(async () => {
    let node = await client.get(nodeKind, { name: nodeName });
    if ((node.metadata.annotations?.[unavailablePortsAnnotation] ?? null) !== ports) {
      const body = { metadata: { annotations: { [unavailablePortsAnnotation]: ports } } };
      node = await client.patch(nodeKind, { name: nodeName }, "application/merge-patch+json", body);
    }
    const oldCondition = node.status.conditions?.find(({ type }) => type === ingressReadyCondition);
    const status = isServing ? "True" : "False";
    if (oldCondition?.status === status && oldCondition.message === message) return;
    const now = rfc3339(clock.now());
    const lastTransitionTime = oldCondition?.status === status ? (oldCondition.lastTransitionTime ?? now) : now;
    const copy = mutableCopy(node);
    const otherConditions = (copy.status.conditions ?? []).filter(({ type }) => type !== ingressReadyCondition);
    copy.status.conditions = [
      ...otherConditions,
      { type: ingressReadyCondition, status, reason, message, lastTransitionTime, lastHeartbeatTime: now },
    ];
    await client.updateStatus(nodeKind, copy);
    if (problems.length === 0) return;
    log.warn("the ingress proxy cannot listen on all of its ports", { why: message });
    events.report(node, "Warning", "IngressPortTaken", message);
  }, Number.POSITIVE_INFINITY);
}
