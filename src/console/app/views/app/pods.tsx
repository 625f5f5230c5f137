import { isReady, isSucceededOrDeleting } from "../../../../health/diagnosis/pod_view.ts";
import { podSummary } from "../../../../kinds/core/pod/summary.ts";
import type { Pod } from "../../../../kinds/core/pod.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { Age, Card, useShowMore } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import { openShell, useAccessReviews } from "../../permissions.ts";
import { strings } from "../../strings.ts";
import { Badge, Icon } from "../../ui/index.ts";

export function Pods({ app, nowMs }: { readonly app: App; readonly nowMs: number }) {
  const [visiblePods, showMoreButton] = useShowMore(app.pods, 20);
  const may = useAccessReviews(app.namespace, { openShell });
  if (app.pods.length === 0)
    return (
      <Card title={strings.app.pods}>
        <p class="quiet">{strings.app.noPods}</p>
      </Card>
    );
  return (
    <Card title={strings.app.pods}>
      <table>
        <thead>
          <tr>
            <th>{strings.app.pod}</th>
            <th>{strings.app.status}</th>
            <th class="number">{strings.app.restarts}</th>
            <th>{strings.app.node}</th>
            <th class="number">{strings.apps.age}</th>
            {may?.openShell && <th>{strings.app.shell}</th>}
          </tr>
        </thead>
        <tbody>
          {visiblePods.map((pod) => {
            const { status, ready, total, restarts } = podSummary(pod);
            const { name, namespace = "default", uid, creationTimestamp } = pod.metadata;
            return (
              <tr key={uid}>
                <td>
                  <a href={linkTo("object", "v1", "pods", namespace, name)}>{name}</a>
                </td>
                <td data-name={strings.app.status}>
                  <Badge tone={toneOf(app, pod)}>{status}</Badge> <span class="quiet">{`${ready}/${total}`}</span>
                </td>
                <td class="number" data-name={strings.app.restarts}>
                  {restarts}
                </td>
                <td data-name={strings.app.node}>{pod.spec.nodeName}</td>
                <td class="number" data-name={strings.apps.age}>
                  <Age since={creationTimestamp} nowMs={nowMs} />
                </td>
                {may?.openShell && (
                  <td data-name={strings.app.shell}>
                    {runningContainers(pod).map((container) => (
                      <a key={container} class="address" href={linkTo("shell", namespace, name, container)}>
                        <Icon name="terminal" /> {container}
                      </a>
                    ))}
                  </td>
                )}
              </tr>
            );
          })}
        </tbody>
      </table>
      {showMoreButton}
    </Card>
  );
}

function toneOf({ status }: App, pod: Observed<Pod>) {
  if (status.failingPods.includes(pod)) return "bad";
  return isSucceededOrDeleting(pod) ? "neutral" : isReady(pod) ? "good" : "info";
}

export function runningContainers({ status }: Observed<Pod>): string[] {
  return (status.containerStatuses ?? []).flatMap(({ name, state }) => (state?.running === undefined ? [] : [name]));
}
