import type { Container } from "../../../kinds/core/pod/container.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { awaitedPort, isAddedStartupProbe, listenRemedy } from "../closed_ports.ts";
import { resourceArgument, wherryCommand } from "../command_text.ts";
import type { Cause } from "../diagnosis.ts";
import type { Observation } from "../observation.ts";
import { eventsOf, hasCrashed, lastTermination, type ReadonlyContainerStatus, wasInterrupted } from "../pod_view.ts";

const probeFields = { Liveness: "livenessProbe", Readiness: "readinessProbe", Startup: "startupProbe" } as const;

/** The kubelet words these events as Kubernetes' does, and they have no field for the probe or its output. */
export function probeFailureOf(message = "") {
  const [, type, output = ""] =
    /^(Liveness|Readiness|Startup) probe (?:failed|errored)[^:]*: (.*)$/s.exec(message) ?? [];
  return { type, output };
}

export const isKillByProbe = (message = "") => message.includes("probe");

/** Finds a failing probe that keeps a container unready or causes it to restart. */
export function probeCause(
  observation: Observation,
  pod: Observed<Pod>,
  status: ReadonlyContainerStatus,
): Cause | undefined {
  const container = [...(pod.spec.initContainers ?? []), ...pod.spec.containers].find(
    ({ name }) => name === status.name,
  );
  if (container === undefined) return undefined;
  // If the container exited on its own, its failing probes are a symptom and not the cause.
  const wasKilledByProbe = eventsOf(observation, "Pod", pod.metadata.name, "Killing").some(({ message }) =>
    isKillByProbe(message),
  );
  // A ready container passes its probes, so their failures are from its start.
  if (status.ready && !wasKilledByProbe) return undefined;
  const hasExited = lastTermination(status) !== undefined && !wasKilledByProbe && !wasInterrupted(pod, status);
  if (hasExited && (status.state?.running === undefined || (status.started === false && hasCrashed(status))))
    return undefined;
  const awaited = awaitedPort(pod, observation.portChecks);
  if (awaited?.container === status.name && (awaited.isAdded || awaited.check.result === "loopback"))
    return { id: "WrongPort", summary: awaited.text, remedy: listenRemedy(awaited.check) };
  const fieldPathSuffix = `{${status.name}}`;
  const unhealthyEvent = eventsOf(observation, "Pod", pod.metadata.name, "Unhealthy").find(
    ({ involvedObject }) =>
      involvedObject.fieldPath === undefined || involvedObject.fieldPath.includes(fieldPathSuffix),
  );
  const { type: probeType, output } = probeFailureOf(unhealthyEvent?.message);
  if (probeType !== "Liveness" && probeType !== "Readiness" && probeType !== "Startup") return undefined;
  const probe = container[probeFields[probeType]];
  if (probe === undefined) return undefined;
  // The owner did not write this probe, and cannot change it.
  if (probeType === "Startup" && isAddedStartupProbe(probe))
    return {
      id: "FailingProbe",
      summary: `the container ${status.name} accepts no connections on port ${probe.tcpSocket?.port}`,
      remedy: {
        text: "Read its log",
        command: wherryCommand(["logs", `pod/${pod.metadata.name}`], pod.metadata.namespace),
      },
    };
  const { wrongPort, text } = describeProbe(container, probe, output);
  const check = observation.terms.isForOwner ? "health check" : `${probeType.toLowerCase()} probe`;
  const editTarget = observation.workload ?? { typeName: "pod", name: pod.metadata.name };
  return {
    id: wrongPort === undefined ? "FailingProbe" : "WrongPort",
    summary:
      wrongPort === undefined
        ? `the ${check} of the container ${status.name}${text} is failing`
        : `the ${check} of the container ${status.name} uses port ${wrongPort}, but nothing is listening on that port`,
    evidence: output.trim(),
    remedy: {
      text: `Change ${probeFields[probeType]} to match what the app serves, or allow the app more time`,
      command: wherryCommand(["edit", resourceArgument(editTarget)], pod.metadata.namespace),
    },
  };
}

/**
 * Returns these fields:
 * - `text` describes the probe's action, such as " (GET /up on port 80)".
 * - `wrongPort` is the probed port, if that port is probably a mistake: the connection was refused, and the container
 *   declares ports but not this one.
 */
function describeProbe(
  { ports = [] }: DeepReadonly<Container>,
  probe: NonNullable<DeepReadonly<Container>["livenessProbe"]>,
  output: string,
): { readonly wrongPort: number | undefined; readonly text: string } {
  const port = probe.httpGet?.port ?? probe.tcpSocket?.port ?? probe.grpc?.port;
  const wasRefused = /connection refused/.test(output);
  const declaresOnlyOtherPorts = ports.length > 0 && ports.every(({ containerPort }) => containerPort !== port);
  const command = probe.exec?.command?.join(" ").slice(0, 80);
  const action = probe.httpGet === undefined ? command : `GET ${probe.httpGet.path || "/"} on port ${port}`;
  return {
    wrongPort: typeof port === "number" && wasRefused && declaresOnlyOtherPorts ? port : undefined,
    text: action === undefined ? "" : ` (${action})`,
  };
}
