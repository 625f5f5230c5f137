import { useState } from "preact/hooks";
import { isStoppedByDeploy } from "../../../../wherry_api/deploy/compose_label.ts";
import { forConsole } from "../../../../wherry_api/deploy/console_text.ts";
import { Failure } from "../../components.tsx";
import { ForkBadge } from "../../fork_badge.tsx";
import { linkTo } from "../../hooks.ts";
import { consoleActionsOf, resourceOf } from "../../model/actions.ts";
import type { App } from "../../model/apps.ts";
import { hasEditableContainers, isAppStopped, stopOrStartPatch } from "../../model/settings/workload.ts";
import { siteOf } from "../../model/site.ts";
import { Badge, confirmAction, Icon, Notice, PageHeader, useAction } from "../../ui/index.ts";
import { confirmHazards } from "../deploy/hazards.tsx";
import { errorsOf, hasRunSucceeded, hazardsOf, startAndFollowRun } from "../deploy/run_stream.ts";
import { updateWorkload } from "../settings/requests.ts";
import { restartPatch, rollOut } from "../settings/rollout.tsx";
import { strings } from "./strings.ts";
import type { ProjectTabProps } from "./use_project.ts";

type Operation = keyof typeof strings.operations;
const icons = { restart: "restart", stop: "stop", start: "play" } as const;

/**
 * Applies `change` to each app in turn, and continues after a failure. At the end, throws one error that lists all
 * failures.
 */
async function forEachApp(apps: readonly App[], change: (app: App) => Promise<unknown>): Promise<void> {
  const failures: string[] = [];
  for (const app of apps) await change(app).catch((error: Error) => failures.push(`${app.name}: ${error.message}`));
  if (failures.length > 0) throw new Error(strings.partialFailure(failures));
}

export function ProjectHeader({ project, cluster }: Pick<ProjectTabProps, "project" | "cluster">) {
  const { name, namespace, apps } = project;
  const { run, isBusy, failure } = useAction();
  const [notes, setNotes] = useState<readonly string[]>([]);
  const stoppableApps = apps.filter(({ typeName }) => hasEditableContainers(typeName));
  const isStopped = (app: App) => isAppStopped(app, cluster.objects.cronJobs);
  const operateWorkloads = (operation: Operation) =>
    operation === "restart"
      ? forEachApp(
          apps.filter(({ typeName }) => consoleActionsOf(resourceOf(typeName), ["patch"]).includes("restart")),
          (app) => rollOut(app, { patch: () => restartPatch(app) }),
        )
      : forEachApp(stoppableApps, (app) =>
          updateWorkload(app, (latest) => stopOrStartPatch(latest, operation === "stop")),
        );
  // The server operates a Compose project, because it follows the `depends_on` order.
  const operateCompose = async (operation: Operation) => {
    // The record has the original name, such as "my_shop" for the label "my-shop".
    const request = { namespace, project: project.id?.name ?? name, restarts: operation === "restart" || undefined };
    const send = (allow?: readonly string[]) =>
      startAndFollowRun(operation === "stop" ? "stop" : "start", JSON.stringify({ ...request, allow }));
    let events = await send();
    const hazards = hazardsOf(events);
    if (hazards.length > 0) {
      const { label } = strings.operations[operation];
      if (!(await confirmHazards(hazards, strings.anyway(label), label))) return;
      events = await send(hazards.map(({ id }) => id));
    }
    const hasSucceeded = hasRunSucceeded(events);
    const outcome = hasSucceeded && operation === "restart" ? [strings.restarted(name)] : [];
    setNotes([
      ...outcome,
      ...events.flatMap((event) => (event.type === "note" ? forConsole(event.consoleText ?? event.text) : [])),
    ]);
    if (!hasSucceeded) throw new Error(errorsOf(events).join("\n") || strings.resultUnknown);
  };
  const operate = async (operation: Operation) => {
    const { label, warning } = strings.operations[operation];
    const question = { title: `${label} ${name}?`, text: warning, confirmLabel: label };
    if (warning && !(await confirmAction({ ...question, buttonStyle: operation === "stop" ? "danger" : "primary" })))
      return;
    setNotes([]);
    await (project.origin === "compose" ? operateCompose : operateWorkloads)(operation);
  };
  // A deploy that has stopped a service for its release command starts that service again itself.
  const isDeploying = project.releases[0]?.outcome === "unfinished";
  const canStart = (app: App) => isStopped(app) && !(isDeploying && isStoppedByDeploy(app.metadata.annotations));
  const operations: readonly Operation[] = [
    ...(stoppableApps.some(canStart) ? (["start"] as const) : []),
    ...(stoppableApps.every(isStopped) ? [] : (["restart", "stop"] as const)),
  ];
  const { state, addresses } = siteOf(apps, cluster.reachability.domainChecks, cluster.isHealthKnown);
  const { tone, icon, badge } = strings.states[state];
  const url = addresses.find((address) => address.url)?.url;
  return (
    <>
      <PageHeader
        back={{ title: strings.apps, href: linkTo("apps") }}
        title={
          <>
            {name}{" "}
            <Badge tone={tone}>
              <Icon name={icon} />
              {badge}
            </Badge>{" "}
            <ForkBadge namespace={namespace} />
          </>
        }
      >
        {url && (
          <a class="button" href={url} target="_blank" rel="noreferrer">
            <Icon name="external" />
            {strings.openSite}
          </a>
        )}
        {project.may.operate &&
          operations.map((operation) => (
            // With `disabled`, the button would lose the keyboard's focus.
            <button
              key={operation}
              type="button"
              aria-disabled={isBusy || !project.isLoaded}
              onClick={() => project.isLoaded && run(() => operate(operation))}
            >
              <Icon name={icons[operation]} />
              {strings.operations[operation].label}
            </button>
          ))}
      </PageHeader>
      <Failure failure={failure} />
      {notes.map((text) => (
        <Notice key={text} tone="info">
          {text}
        </Notice>
      ))}
    </>
  );
}
