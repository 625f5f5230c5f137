import { podSummary } from "../../../kinds/core/pod/summary.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { integerValue, milliValue, parseQuantity } from "../../../kinds/machinery/quantity.ts";
import { wholeMebibytes } from "../../../lib/byte_size.ts";
import { terminationText } from "../exit_code.ts";
import type { Observation } from "../observation.ts";
import { containerStatusesOf, lastTermination } from "../pod_view.ts";
import { stateText } from "../terms.ts";

/** One line for each container of a pod: its state, and its resource usage compared with its limits. */
export function containerLines({ usage, terms }: Observation, pod: Observed<Pod>): string[] {
  const containers = [...(pod.spec.initContainers ?? []), ...pod.spec.containers];
  return containerStatusesOf(pod).map((status) => {
    const limits = containers.find(({ name }) => name === status.name)?.resources?.limits;
    const used = usage.find((one) => one.pod === pod.metadata.name && one.container === status.name);
    const termination = status.ready ? undefined : lastTermination(status);
    const parts = [
      status.ready
        ? "ready"
        : status.state?.running
          ? "running, not ready"
          : stateText(terms, status.state?.waiting?.reason ?? "terminated"),
      termination === undefined ? undefined : terminationText(termination),
      status.restartCount === 0 ? undefined : `${status.restartCount} restart${status.restartCount === 1 ? "" : "s"}`,
      usageText("memory", used && `${wholeMebibytes(used.memoryBytes)}Mi`, limits?.memory, (text) => {
        return `${wholeMebibytes(integerValue(parseQuantity(text)))}Mi`;
      }),
      usageText("cpu", used && `${used.cpuMilli}m`, limits?.cpu, (text) => `${milliValue(parseQuantity(text))}m`),
    ];
    return `${status.name}: ${parts.filter((part) => part !== undefined).join("; ")}`;
  });
}

function usageText(
  resourceName: string,
  used: string | undefined,
  limit: string | undefined,
  formatLimit: (text: string) => string,
): string | undefined {
  if (limit === undefined) return used === undefined ? undefined : `${resourceName} ${used}, no limit`;
  return used === undefined
    ? `${resourceName} limit ${formatLimit(limit)}`
    : `${resourceName} ${used} of ${formatLimit(limit)}`;
}

/** A pod's summary line, such as "web-1 on n1: CrashLoopBackOff". */
export function podLine(pod: Observed<Pod>): string {
  return `${pod.metadata.name}${pod.spec.nodeName ? ` on ${pod.spec.nodeName}` : ""}: ${podSummary(pod).status}`;
}
