/** Decides for how long a closed port is normal, and what to say about it. */

import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import { imagePortsOf } from "../../wherry_api/deploy/image_ports.ts";
import type { Lapse } from "../../wherry_api/networking/check_schemas.ts";
import { type PortCheck, portProblemText } from "../../wherry_api/networking/checks.ts";
import { wherryCommand } from "./command_text.ts";
import type { Remedy } from "./diagnosis.ts";
import { containerStatusesOf, isWithinGracePeriod } from "./pod_view.ts";

/**
 * How long after its start a container may fail in each way and still count as starting. The more a symptom shows that
 * the start is over, the shorter the time.
 */
export const startGraceMs = {
  /** It listens nowhere, does not respond, or returns 502 to 504. */
  silent: 180_000,
  otherPorts: 60_000,
  /** It listens only on loopback, does not speak HTTP, or returns another 5xx. */
  wrong: 30_000,
} as const;

export const portGraceMs = ({ result, listening }: PortCheck): number =>
  startGraceMs[result === "loopback" ? "wrong" : listening.length > 0 ? "otherPorts" : "silent"];

export const hasStartedWithin = (pods: readonly Observed<Pod>[], graceMs: number, nowMs: number): boolean =>
  pods.some((pod) =>
    containerStatusesOf(pod).some(({ state }) => isWithinGracePeriod(state?.running?.startedAt, nowMs, graceMs)),
  );

/**
 * Returns when a check first failed, if it had passed since the pods' containers last started. Such a service is no
 * longer starting, however young it is.
 */
export function outageStartMs(pods: readonly Observed<Pod>[], lapses: readonly (Lapse | undefined)[]) {
  const starts = pods.flatMap(containerStatusesOf).map(({ state }) => timeMs(state?.running?.startedAt) ?? 0);
  // A container's start is rounded down to the second, so an earlier answer may be from its previous run.
  const startedMs = Math.max(0, ...starts) + 1000;
  const times = lapses.flatMap((lapse) => (lapse && lapse.passedAtMs >= startedMs ? lapse.failedAtMs : []));
  return times.length === 0 ? undefined : Math.min(...times);
}

/** Returns the check of a port that is closed in all of the pods. */
export function closedInAll(
  pods: readonly Observed<Pod>[],
  port: number | undefined,
  portChecks: readonly PortCheck[] = [],
): PortCheck | undefined {
  const checks = pods.map(({ metadata }) =>
    portChecks.find((one) => one.pod === metadata.name && one.port === port && one.result !== "open"),
  );
  return checks.includes(undefined) ? undefined : checks[0];
}

type Container = Observed<Pod>["spec"]["containers"][number];

/** Whether this is the probe that a deploy adds to wait for a service's port. It never restarts the container. */
export const isAddedStartupProbe = (probe: Container["startupProbe"]): boolean =>
  probe?.tcpSocket !== undefined && (probe.failureThreshold ?? 0) >= 1_000_000;

/** Finds a running container that is not ready because the port of its probe is closed. */
export function awaitedPort(pod: Observed<Pod>, portChecks: readonly PortCheck[] | undefined) {
  for (const { name, ports = [], startupProbe, readinessProbe } of pod.spec.containers) {
    const status = pod.status.containerStatuses?.find((one) => one.name === name);
    if (status?.state?.running === undefined || status.ready) continue;
    const probe = status.started === false ? (startupProbe ?? readinessProbe) : readinessProbe;
    const port = (probe?.tcpSocket ?? probe?.httpGet ?? probe?.grpc)?.port;
    const named = [...ports, ...imagePortsOf(pod)];
    const number = typeof port === "string" ? named.find((one) => one.name === port)?.containerPort : port;
    const check = closedInAll([pod], number, portChecks);
    if (check !== undefined)
      return { container: name, check, isAdded: isAddedStartupProbe(probe), text: portProblemText(check) ?? "" };
  }
  return undefined;
}

/** The start of a remedy's command. The diagnosis for an owner adds the app and its files. */
export const portCommand = "wherry deploy --port";

export function listenRemedy({ namespace, pod, port, result, listening }: PortCheck): Remedy {
  const text = `Make the app listen on 0.0.0.0:${port}`;
  const reachable = listening.filter(({ address }) => !/^(127\.|::1$)/.test(address));
  const [other, ...more] = new Set(reachable.map((socket) => socket.port));
  if (result === "loopback" || other === undefined)
    return { text: `${text}. To see its log`, command: wherryCommand(["logs", `pod/${pod}`], namespace) };
  return {
    text: `${text}, or correct the port in its files, or point its domain at the port that it uses`,
    command: `${portCommand} ${more.length === 0 ? other : "PORT"}`,
  };
}
