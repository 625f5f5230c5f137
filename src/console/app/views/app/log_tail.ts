import { useEffect, useState } from "preact/hooks";
import { linesToRead, logExcerpt } from "../../../../health/diagnosis/log_excerpt.ts";
import type { LastLogLines } from "../../../../health/diagnosis/observation.ts";
import { containerStatusesOf, isContainerFailing, lastTermination } from "../../../../health/diagnosis/pod_view.ts";
import { fetchApi } from "../../api.ts";
import type { App } from "../../model/apps.ts";
import { pathOf, withStaleRead } from "../../model/paths.ts";

export interface LogTail extends LastLogLines {
  /** Whether the container that wrote these lines has terminated. */
  readonly hasExited: boolean;
}

const timeoutMs = 15_000;

/**
 * Returns the last log lines of the app's failing container. Returns undefined if there are no lines, or if the user
 * may not read the log.
 */
export function useLogTail({ namespace, status }: App, nowMs: number): LogTail | undefined {
  const [tail, setTail] = useState<LogTail>();
  // If no pod is failing, read a healthy pod's log. The app may be running but unreachable, and its log often shows
  // which port it really listens on.
  const pod = status.failingPods[0] ?? status.pods.at(-1);
  const startedContainers = (pod ? containerStatusesOf(pod) : []).filter(
    (one) => one.state?.running ?? lastTermination(one),
  );
  const container =
    startedContainers.find((one) => lastTermination(one)?.exitCode && isContainerFailing(one, nowMs)) ??
    startedContainers.find((one) => isContainerFailing(one, nowMs)) ??
    startedContainers.at(-1);
  const hasExited = container !== undefined && isContainerFailing(container, nowMs) && !!lastTermination(container);
  const needsPreviousLog = hasExited && container.state?.terminated === undefined;
  const podName = pod?.metadata.name;
  useEffect(() => {
    if (podName === undefined || container === undefined) return undefined;
    let isCurrent = true;
    const query = new URLSearchParams({
      container: container.name,
      previous: `${needsPreviousLog}`,
      tailLines: `${linesToRead}`,
    });
    const path = withStaleRead(`${pathOf("v1", "pods", namespace, podName)}/log?${query}`);
    fetchApi(path, { accept: "*/*", signal: AbortSignal.timeout(timeoutMs) })
      .then((response) => response.text())
      .then((text) => {
        const lines = text.trim() === "" ? [] : logExcerpt(text.trimEnd().split("\n"));
        if (isCurrent) setTail({ pod: podName, container: container.name, lines, hasExited });
      })
      // Ignore errors. The diagnosis is then displayed without the log, and the next refresh tries again.
      .catch(() => undefined);
    return () => {
      isCurrent = false;
    };
  }, [podName, container?.name, container?.restartCount, needsPreviousLog, nowMs]);
  return tail !== undefined && tail.pod === podName && tail.lines.length > 0 ? tail : undefined;
}
