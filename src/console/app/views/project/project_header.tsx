import { useState } from "preact/hooks";
import type { Source } from "../../../../apps/sources/source.ts";
import { projectOf } from "../../../../health/diagnosis/project_of.ts";
import { Failure } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { consoleActionsOf, resourceOf } from "../../model/actions.ts";
import type { App, ClusterObjects } from "../../model/apps.ts";
import { externalAddressesOf, type Project, workloadRef } from "../../model/projects.ts";
import { hasEditableContainers, isAppStopped, stopOrStartPatch } from "../../model/settings/workload.ts";
import { strings as sharedStrings } from "../../strings.ts";
import { confirmAction, Icon, Notice, PageHeader, useAction } from "../../ui/index.ts";
import { confirmHazards } from "../deploy/hazards.tsx";
import { confirmAndRemove } from "../deploy/removal.tsx";
import { errorsOf, hasRunSucceeded, hazardsOf, startAndFollowRun } from "../deploy/run_stream.ts";
import { updateWorkload } from "../settings/requests.ts";
import { restartPatch, rollOut } from "../settings/rollout.tsx";
import { strings as settingsStrings } from "../settings/strings.ts";
import { sendSourceRequest } from "../sources/source_api.ts";
import type { SavedFiles } from "./saved_files.tsx";
import { strings } from "./strings.ts";

interface ProjectHeaderProps {
  readonly project: Project;
  /**
   * The original name of a Compose project, such as "my_shop". `project.name` comes from a label, and would be
   * "my-shop". Undefined for other kinds of project.
   */
  readonly composeName: string | undefined;
  readonly cronJobs: ClusterObjects["cronJobs"];
  readonly sources: readonly Source[];
  readonly savedFiles: SavedFiles | undefined;
  /**
   * Whether the console has finished loading the project's deployment details. The buttons are disabled until then,
   * because what they do depends on how the project was deployed.
   */
  readonly isLoaded: boolean;
  /** Undefined if the user may not fork the project. */
  readonly forkLink: string | undefined;
}

/**
 * Applies `change` to each app in turn, and continues after a failure. At the end, throws one error that lists all
 * failures.
 */
async function forEachApp(apps: readonly App[], change: (app: App) => Promise<unknown>): Promise<void> {
  const failures: string[] = [];
  for (const app of apps) await change(app).catch((error: Error) => failures.push(`${app.name}: ${error.message}`));
  if (failures.length > 0) throw new Error(strings.partialFailure(failures));
}

export function ProjectHeader(props: ProjectHeaderProps) {
  const { project, composeName, cronJobs, sources, savedFiles, isLoaded, forkLink } = props;
  const { name, namespace, origin, apps } = project;
  const { run, isBusy, failure } = useAction();
  const [notes, setNotes] = useState<readonly string[]>([]);
  const [source] = sources;
  const stoppableApps = apps.filter(({ typeName }) => hasEditableContainers(typeName));
  const isStopped = (app: App) => isAppStopped(app, cronJobs);
  const editLink = source ? linkTo("sources", source.name, "edit") : savedFiles?.editLink;
  const redeploy = async () => {
    if (savedFiles !== undefined) return location.assign(`${savedFiles.editLink}/redeploy`);
    const text = source ? sources.map((one) => strings.syncText(one.name)).join("\n") : strings.restartText(name);
    if (
      !(await confirmAction({
        title: strings.redeployTitle(name),
        text,
        confirmLabel: strings.redeploy,
        buttonStyle: "primary",
      }))
    )
      return;
    for (const one of sources) await sendSourceRequest("POST", [one.name, "sync"]);
    const restartableApps = apps.filter(({ typeName }) =>
      consoleActionsOf(resourceOf(typeName), ["patch"]).includes("restart"),
    );
    if (!source) await forEachApp(restartableApps, (app) => rollOut(app, { patch: () => restartPatch(app) }));
  };
  const setStopped = async (shouldStop: boolean) => {
    const confirmation = {
      title: settingsStrings.run.stopTitle(name),
      text: strings.stopText,
      confirmLabel: settingsStrings.run.stop,
    };
    if (shouldStop && !(await confirmAction(confirmation))) return;
    if (composeName === undefined)
      return forEachApp(stoppableApps, (app) => updateWorkload(app, (latest) => stopOrStartPatch(latest, shouldStop)));
    // Let the server stop or start a Compose project, because the server follows the `depends_on` order.
    const sendRequest = (allow?: readonly string[]) =>
      startAndFollowRun(shouldStop ? "stop" : "start", JSON.stringify({ namespace, project: composeName, allow }));
    setNotes([]);
    let events = await sendRequest();
    // A hazard is a risk, such as data loss, that the user must confirm. `allow` lists the confirmed hazards.
    const hazards = hazardsOf(events);
    if (hazards.length > 0) {
      if (!(await confirmHazards(hazards, strings.startAnyway, settingsStrings.run.start))) return;
      events = await sendRequest(hazards.map(({ id }) => id));
    }
    setNotes(events.flatMap((event) => (event.type === "note" ? event.text : [])));
    if (!hasRunSucceeded(events)) throw new Error(errorsOf(events).join("\n") || strings.resultUnknown);
  };
  const remove = () =>
    confirmAndRemove({
      subject: "project",
      name,
      request: {
        namespace,
        // With `forgets`, the server also deletes what it has stored about the project: the saved files, the variables
        // and the list of applied objects.
        forgets: true,
        ...(composeName ? { project: composeName } : { workloads: apps.map(workloadRef) }),
      },
      gitSource: source?.name,
      helmRelease: origin === "helm" ? name : undefined,
      domains: externalAddressesOf(apps.filter((app) => !composeName || projectOf(app).origin === "compose")),
    });
  const button = (icon: "restart" | "stop" | "play" | "trash", title: string, action: () => Promise<void>) => (
    <button
      type="button"
      class={icon === "trash" ? "danger" : undefined}
      disabled={isBusy || !isLoaded}
      onClick={() => run(action)}
    >
      <Icon name={icon} />
      {title}
    </button>
  );
  return (
    <>
      <PageHeader
        back={{ title: sharedStrings.app.backToApps, href: linkTo("apps") }}
        title={name}
        subtitle={name === namespace ? undefined : strings.subtitle(namespace)}
      >
        {editLink && (
          <a class="button primary" href={editLink}>
            <Icon name="edit" />
            {strings.edit}
          </a>
        )}
        {button("restart", strings.redeploy, redeploy)}
        {isLoaded && forkLink && (
          <a class="button" href={forkLink}>
            <Icon name="copy" />
            {strings.fork}
          </a>
        )}
        {stoppableApps.some(isStopped) && button("play", settingsStrings.run.start, () => setStopped(false))}
        {!stoppableApps.every(isStopped) && button("stop", settingsStrings.run.stop, () => setStopped(true))}
        {button("trash", strings.delete, remove)}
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
