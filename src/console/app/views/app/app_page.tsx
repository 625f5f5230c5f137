import { useEffect, useMemo, useRef } from "preact/hooks";
import { projectOf } from "../../../../health/diagnosis/project_of.ts";
import type { ControllerRevision } from "../../../../kinds/apps/controller_revision.ts";
import type { Event } from "../../../../kinds/core/event_versions.ts";
import type { Node } from "../../../../kinds/core/node.ts";
import type { PersistentVolume } from "../../../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { historyPath } from "../../../../wherry_api/cluster/event_history.ts";
import { AppStatus } from "../../components.tsx";
import { linkTo, useLiveObjects, usePolled } from "../../hooks.ts";
import { observationOf } from "../../model/observation.ts";
import { originOf } from "../../model/origins.ts";
import { pathOf } from "../../model/paths.ts";
import { linkToProject } from "../../model/projects.ts";
import { controllerRevisionsOf, deploymentRevisionsOf } from "../../model/revisions.ts";
import { useOrigins } from "../../origins.ts";
import { strings } from "../../strings.ts";
import { Empty, Icon, PageHeader, Tabs } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { StateNotice } from "../sources/source_parts.tsx";
import { DiagnosisCard } from "./diagnosis_card.tsx";
import { eventsOf } from "./events.tsx";
import { appTabs, overviewTab } from "./tabs.ts";

export function AppPage({
  cluster,
  nowMs,
  routeParams: [namespace = "", typeName = "", name = "", tabName],
}: ViewProps) {
  const events = useLiveObjects<Observed<Event>>(pathOf("v1", "events", namespace));
  const nodes = useLiveObjects<Observed<Node>>(pathOf("v1", "nodes", undefined));
  const claims = useLiveObjects<Observed<PersistentVolumeClaim>>(pathOf("v1", "persistentvolumeclaims", namespace));
  const volumes = useLiveObjects<Observed<PersistentVolume>>(pathOf("v1", "persistentvolumes", undefined));
  const history = usePolled<{ readonly items: readonly Observed<Event>[] }>(
    `${historyPath}?namespace=${encodeURIComponent(namespace)}`,
    30_000,
  );
  const origins = useOrigins(namespace);
  const usesControllerRevisions = typeName === "statefulset" || typeName === "daemonset";
  const controllerRevisions = useLiveObjects<Observed<ControllerRevision>>(
    usesControllerRevisions ? pathOf("apps/v1", "controllerrevisions", namespace) : undefined,
  );
  const app = cluster.apps.find((one) => one.namespace === namespace && one.typeName === typeName && one.name === name);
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
  const pastEvents = history.value?.items ?? [];
  const appEvents = useMemo(
    () => (app ? eventsOf(app, events.items, pastEvents) : []),
    [uid, events.items, history.value],
  );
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
  const relatedObjects = {
    events: events.items,
    pastEvents,
    sources: origins.sources,
    nodes: nodes.items,
    claims: claims.items,
    volumes: volumes.items,
    tlsSecrets: cluster.reachability.tlsSecrets,
    portChecks: cluster.reachability.portChecks,
    domainChecks: cluster.reachability.domainChecks,
    // The Ingresses that return 503 because their access control cannot be enforced.
    closedRoutes: cluster.reachability.closedRoutes,
  };
  const { source } = originOf(origins, app);
  const url = app.addresses.find((address) => address.url)?.url;
  const tabs = appTabs.filter(({ appliesTo }) => appliesTo?.(app) ?? true);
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
          href: linkTo("app", namespace, typeName, name, ...(one === overviewTab ? [] : [one.name])),
          isCurrent: one === tab,
        }))}
      />
      {source?.state === "Failed" && tab === overviewTab && <StateNotice source={source} />}
      {app.health === "bad" && tab === overviewTab && (
        <DiagnosisCard
          app={app}
          observation={observationOf(app, relatedObjects, nowMs)}
          canRollBack={revisions.length > 1}
        />
      )}
      <tab.View
        app={app}
        cluster={cluster}
        nowMs={nowMs}
        events={appEvents}
        revisions={revisions}
        claims={claims.items}
      />
    </>
  );
}
