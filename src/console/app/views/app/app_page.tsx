import { useEffect, useMemo, useRef } from "preact/hooks";
import { projectOf } from "../../../../health/diagnosis/project_of.ts";
import type { ControllerRevision } from "../../../../kinds/apps/controller_revision.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { AppStatus } from "../../components.tsx";
import { linkTo, useLiveObjects } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import { originOf } from "../../model/origins.ts";
import { pathOf } from "../../model/paths.ts";
import { linkToProject } from "../../model/projects.ts";
import { controllerRevisionsOf, deploymentRevisionsOf } from "../../model/revisions.ts";
import { useOrigins } from "../../origins.ts";
import { strings } from "../../strings.ts";
import { Empty, Icon, PageHeader, Tabs } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { usePermissions } from "../project/use_project.ts";
import { strings as settingsStrings } from "../settings/strings.ts";
import { StateNotice } from "../sources/source_parts.tsx";
import { DiagnosisCard } from "./diagnosis_card.tsx";
import { eventsOf } from "./events.tsx";
import { appTabs, overviewTab } from "./tabs.ts";
import { useEvidence } from "./use_evidence.ts";

/** The tabs of an app's page that take the place of a workload's. */
const projectTabs = new Map([
  ["environment", "variables"],
  ["volumes", "data"],
  ["history", "releases"],
]);

/** The page of one workload: #/app/NAMESPACE/KIND/NAME/TAB. A Compose service leads to its app's page instead. */
export function AppPage(props: ViewProps) {
  const [namespace, typeName, name, tab = "overview"] = props.routeParams;
  const app = props.cluster.apps.find(
    (one) => one.namespace === namespace && one.typeName === typeName && one.name === name,
  );
  const service = tab === "logs" || tab === "metrics" ? `/${name}` : "";
  const target =
    app && projectOf(app).origin === "compose" && `${linkToProject(app)}/${projectTabs.get(tab) ?? tab}${service}`;
  useEffect(() => void (target && location.replace(target)), [target]);
  return target ? null : <WorkloadPage {...props} app={app} />;
}

function WorkloadPage({
  app,
  cluster,
  nowMs,
  routeParams: [namespace = "", typeName = "", name = "", tabName],
}: ViewProps & { readonly app: App | undefined }) {
  const origins = useOrigins(namespace);
  const may = usePermissions(namespace);
  const { events, history, pastEvents, claims, observe } = useEvidence(namespace, cluster, origins);
  const usesControllerRevisions = typeName === "statefulset" || typeName === "daemonset";
  const controllerRevisions = useLiveObjects<Observed<ControllerRevision>>(
    usesControllerRevisions ? pathOf("apps/v1", "controllerrevisions", namespace) : undefined,
  );
  const { replicaSets } = cluster.objects;
  const uid = app?.uid ?? "";
  const revisions = useMemo(
    () =>
      usesControllerRevisions
        ? controllerRevisionsOf(controllerRevisions.items, uid)
        : deploymentRevisionsOf(replicaSets, uid),
    [controllerRevisions.items, replicaSets, uid],
  );
  // Wherry keeps a history of Events, and adds an entry whenever the app is changed. That history cannot be watched, so
  // fetch it again when the app's generation changes.
  const generation = app?.metadata.generation;
  const previousGeneration = useRef(generation);
  useEffect(() => {
    const isChanged = previousGeneration.current !== undefined && previousGeneration.current !== generation;
    previousGeneration.current = generation;
    const timer = isChanged ? setTimeout(history.refresh, 500) : undefined;
    return () => clearTimeout(timer);
  }, [generation]);
  const appEvents = useMemo(() => (app ? eventsOf(app, events, pastEvents) : []), [uid, events, history.value]);
  if (app === undefined && !cluster.loaded) return <p class="loading">{strings.loading}</p>;
  if (app === undefined)
    return (
      <Empty icon="search" title={strings.app.notFound}>
        <p>{strings.app.notFoundHint}</p>
        <a class="button" href={linkTo("apps")}>
          {strings.app.backToApps}
        </a>
      </Empty>
    );
  const { source, record } = originOf(origins, app);
  const tabLink = (...tab: readonly string[]) => linkTo("app", namespace, typeName, name, ...tab);
  const url = app.addresses.find((address) => address.url)?.url;
  const tabs = appTabs.filter(
    ({ appliesTo, edits }) => (appliesTo?.(app) ?? true) && !(edits && may?.[edits] === false),
  );
  const tab = tabs.find((one) => one.name === tabName) ?? overviewTab;
  return (
    <>
      <PageHeader
        back={{ title: projectOf(app).name, href: linkToProject(app) }}
        title={
          <>
            {app.name} <AppStatus app={app} />
          </>
        }
        subtitle={strings.app.summary(app.typeName, app.namespace, app.images)}
      >
        {url && (
          <a class="button" href={url} target="_blank" rel="noreferrer">
            <Icon name="external" />
            {strings.app.open}
          </a>
        )}
      </PageHeader>
      <Tabs
        tabs={tabs.map((one) => ({
          title: one.title,
          href: one === overviewTab ? tabLink() : tabLink(one.name),
          isCurrent: one === tab,
        }))}
      />
      {source?.state === "Failed" && tab === overviewTab && <StateNotice source={source} />}
      {app.health === "bad" && tab === overviewTab && (
        <DiagnosisCard
          app={app}
          observation={observe(app, nowMs)}
          logsLink={tabLink("logs")}
          rollbackLink={revisions.length > 1 && may?.operate ? tabLink("history") : undefined}
        />
      )}
      {tab.edits && !(origins.loaded && may) ? (
        <p class="loading">{strings.loading}</p>
      ) : tab.edits && (source ?? record) ? (
        <Empty icon="edit" title={settingsStrings.deployed.title(projectOf(app).name)}>
          <p>{settingsStrings.deployed.text}</p>
          <a class="button primary" href={`${linkToProject(app)}/settings`}>
            {settingsStrings.deployed.open}
          </a>
        </Empty>
      ) : (
        <tab.View
          app={app}
          may={may ?? {}}
          cluster={cluster}
          nowMs={nowMs}
          events={appEvents}
          revisions={revisions}
          claims={claims}
        />
      )}
    </>
  );
}
