import { useMemo, useState } from "preact/hooks";
import { diagnose } from "../../../diagnosis/diagnose.ts";
import type { Diagnosis } from "../../../diagnosis/diagnosis.ts";
import type { ControllerRevision } from "../../../kinds/apps/controller_revision.ts";
import { historyPath } from "../../../kinds/core/event_history.ts";
import type { Event } from "../../../kinds/core/event_versions.ts";
import type { Node } from "../../../kinds/core/node.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../../kinds/core/persistent_volume_claim.ts";
import { podSummary } from "../../../kinds/core/pod/columns.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { type ApiFailure, applyChange } from "../api.ts";
import type { Cluster } from "../cluster.ts";
import { Age, Card, Command, Failure, Health, useFirst } from "../components.tsx";
import { linkTo, useLive, usePolled } from "../hooks.ts";
import { type Action, changeOf, commandsOf, verbsOf } from "../model/actions.ts";
import type { App } from "../model/apps.ts";
import { observationOf } from "../model/observation.ts";
import { pathOf } from "../model/paths.ts";
import { plotMarkersOf } from "../model/plot_markers.ts";
import { recordedRevisionsOf, revisionsOf } from "../model/revisions.ts";
import { strings } from "../strings.ts";
import { Addresses } from "./apps.tsx";
import { AttachedResources } from "./attached_resources.tsx";
import { eventsOf, History } from "./history.tsx";
import { LoadCard } from "./load.tsx";
import { Logs } from "./logs.tsx";
import { Revisions } from "./revisions.tsx";

interface AppViewProps {
  readonly cluster: Cluster;
  readonly nowMs: number;
  readonly namespace: string;
  readonly word: string;
  readonly name: string;
}

export function AppView({ cluster, nowMs, namespace, word, name }: AppViewProps) {
  const events = useLive<Observed<Event>>(pathOf("v1", "events", namespace));
  const nodes = useLive<Observed<Node>>(pathOf("v1", "nodes", undefined));
  const claims = useLive<Observed<PersistentVolumeClaim>>(pathOf("v1", "persistentvolumeclaims", namespace));
  const volumes = useLive<Observed<PersistentVolume>>(pathOf("v1", "persistentvolumes", undefined));
  const history = usePolled<{ readonly items: readonly Observed<Event>[] }>(
    `${historyPath}?namespace=${encodeURIComponent(namespace)}`,
    30_000,
  );
  const isRecorded = word === "statefulset" || word === "daemonset";
  const recorded = useLive<Observed<ControllerRevision>>(
    isRecorded ? pathOf("apps/v1", "controllerrevisions", namespace) : undefined,
  );
  const app = cluster.apps.find((one) => one.namespace === namespace && one.word === word && one.name === name);
  const { replicaSets } = cluster.objects;
  const uid = app?.uid ?? "";
  const revisions = useMemo(
    () => (isRecorded ? recordedRevisionsOf(recorded.items, uid) : revisionsOf(replicaSets, uid)),
    [recorded.items, replicaSets, uid],
  );
  const past = history.value?.items ?? [];
  const own = useMemo(() => (app ? eventsOf(app, events.items, past) : []), [uid, events.items, history.value]);
  if (app === undefined) return <p class="empty">{cluster.loaded ? strings.app.gone : strings.home.wait}</p>;
  const around = {
    events: events.items,
    past,
    nodes: nodes.items,
    claims: claims.items,
    volumes: volumes.items,
    tlsSecrets: cluster.checks.tlsSecrets,
    closedPorts: cluster.checks.closedPorts,
  };
  return (
    <>
      <h1>
        {app.name} <Health health={app.health} />
        <small>{strings.app.summary(app.word, app.namespace, app.images, app.ready, app.wanted)}</small>
      </h1>
      {app.health === "bad" && <Why diagnosis={diagnose(observationOf(app, around, nowMs))} />}
      <div class="beside">
        {app.addresses.length > 0 && (
          <Card title={strings.app.reached}>
            <Addresses app={app} />
          </Card>
        )}
        <Actions app={app} />
      </div>
      <LoadCard app={app} marks={plotMarkersOf(revisions, own)} nowMs={nowMs} />
      <Logs app={app} events={own} />
      {app.pods.length > 0 && (
        <Card title={strings.app.pods}>
          <Pods app={app} nowMs={nowMs} />
        </Card>
      )}
      <AttachedResources app={app} claims={claims.items} nowMs={nowMs} />
      <Revisions app={app} revisions={revisions} nowMs={nowMs} />
      <Card title={strings.app.events}>
        <History events={own} nowMs={nowMs} />
        <Command line={`wherry events -n ${app.namespace} --since 7d`} />
      </Card>
    </>
  );
}

function Why({ diagnosis: { causes } }: { readonly diagnosis: Diagnosis }) {
  return (
    <Card title={strings.app.why}>
      <ol class="causes">
        {causes.map(({ id, summary, evidence, remedy }) => (
          <li key={`${id}${summary}`}>
            <strong>{summary}</strong>
            {evidence !== undefined && <p class="evidence">{evidence}</p>}
            <p>{remedy.text}:</p>
            <Command line={remedy.command} />
          </li>
        ))}
      </ol>
    </Card>
  );
}

function Pods({ app, nowMs }: { readonly app: App; readonly nowMs: number }) {
  const [first, more] = useFirst(app.pods, 20);
  return (
    <>
      <table>
        <thead>
          <tr>
            <th>{strings.app.pod}</th>
            <th>{strings.app.status}</th>
            <th class="number">{strings.app.restarts}</th>
            <th>{strings.app.node}</th>
            <th class="number">{strings.apps.age}</th>
            <th>{strings.app.shell}</th>
          </tr>
        </thead>
        <tbody>
          {first.map((pod) => {
            const { status, ready, total, restarts } = podSummary(pod);
            const { name, namespace = "default", uid, creationTimestamp } = pod.metadata;
            return (
              <tr key={uid}>
                <td>
                  <a href={linkTo("object", "v1", "pods", namespace, name)}>{name}</a>
                </td>
                <td data-name={strings.app.status}>
                  {status} {ready}/{total}
                </td>
                <td class="number" data-name={strings.app.restarts}>
                  {restarts}
                </td>
                <td data-name={strings.app.node}>{pod.spec.nodeName}</td>
                <td class="number" data-name={strings.apps.age}>
                  <Age since={creationTimestamp} nowMs={nowMs} />
                </td>
                <td data-name={strings.app.shell}>
                  {running(pod).map((container) => (
                    <a key={container} class="address" href={linkTo("shell", namespace, name, container)}>
                      {container}
                    </a>
                  ))}
                </td>
              </tr>
            );
          })}
        </tbody>
      </table>
      {more}
    </>
  );
}

function running({ status }: Observed<Pod>): string[] {
  return (status.containerStatuses ?? []).flatMap(({ name, state }) => (state?.running === undefined ? [] : [name]));
}

const groups: Readonly<Record<string, string>> = { pod: "v1", job: "batch/v1", cronjob: "batch/v1" };

/** The actions on an app, each with its equivalent command. */
function Actions({ app }: { readonly app: App }) {
  const [typed, setTyped] = useState<number>();
  const [failure, setFailure] = useState<ApiFailure>();
  const resource = { group: groups[app.word] ?? "apps/v1", plural: `${app.word}s` };
  const verbs = verbsOf(resource, ["patch"]);
  const act = (action: Action) =>
    applyChange(changeOf(action, resource, app)).then(() => setFailure(undefined), setFailure);
  const scale: Action = { verb: "scale", replicas: typed ?? app.replicas ?? 1 };
  const restart = (): Action => ({ verb: "restart", at: new Date().toISOString() });
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    void act(scale);
  };
  return (
    <Card title={strings.app.actions}>
      {verbs.includes("scale") && (
        <form class="bar" onSubmit={submit}>
          <label>
            {strings.app.replicas}
            <input
              type="number"
              required
              min={0}
              max={1000}
              defaultValue={app.replicas}
              onInput={({ currentTarget }) => setTyped(currentTarget.valueAsNumber || 0)}
            />
          </label>
          <button type="submit">{strings.browse.verbs.scale}</button>
          <Command line={commandsOf(scale, resource, [app]).join()} />
        </form>
      )}
      {verbs.includes("restart") && (
        <div class="bar">
          <button type="button" onClick={() => confirm(strings.app.confirmRestart) && act(restart())}>
            {strings.browse.verbs.restart}
          </button>
          <Command line={commandsOf(restart(), resource, [app]).join()} />
        </div>
      )}
      <a href={linkTo("object", resource.group, resource.plural, app.namespace, app.name)}>{strings.app.manifest}</a>
      <Failure failure={failure} />
    </Card>
  );
}
