import type { Preview } from "../../../../apps/check/preview.ts";
import type { ApplyEvent } from "../../../../apps/deploy/protocol/protocol.ts";
import { equalJson } from "../../../../lib/json/fields.ts";
import { forConsole } from "../../../../wherry_api/deploy/console_text.ts";
import { useCluster } from "../../cluster.ts";
import { AppStatus, Card } from "../../components.tsx";
import type { App } from "../../model/apps.ts";
import { linkToProject } from "../../model/projects.ts";
import { Icon, Notice } from "../../ui/index.ts";
import { linkToApp, reasonOf } from "../apps.tsx";
import { LogText } from "../releases/log_text.tsx";
import { CertificateNotices, type DomainStatus, useDomainStatuses } from "../settings/certificates.tsx";
import { errorsOf, hasRunSucceeded } from "./run_stream.ts";
import { strings } from "./strings.ts";

interface ProgressProps {
  readonly preview: Preview;
  readonly events: readonly ApplyEvent[];
  /**
   * A second preview, which lists the changes that have not been applied yet. Set only if the result of the deploy is
   * unknown.
   */
  readonly remainingChanges: Preview | undefined;
  readonly isRunning: boolean;
  readonly nowMs: number;
  readonly onBack: () => void;
  /** Replaces the default texts, for example on the rollback page. */
  readonly wording?: Readonly<Record<"running" | "succeeded" | "failed" | "back", string>>;
}

const { progress: texts } = strings;

export function Progress({
  preview,
  events,
  remainingChanges,
  isRunning,
  nowMs,
  onBack,
  wording = texts,
}: ProgressProps) {
  const hasSucceeded = hasRunSucceeded(events);
  const errors = errorsOf(events);
  // After a failure, the run goes on until it has rolled back or cleaned up.
  const runningText = errors.length > 0 ? texts.finishing : wording.running;
  const buildLog = events.flatMap((event) => (event.type === "build" ? event.text : [])).join("");
  // An "orphan" is an object that is no longer in the files but stays in the cluster, so it needs no change.
  const remainingCount = remainingChanges?.changes.filter(
    ({ action }) => action !== "unchanged" && action !== "orphan",
  ).length;
  const objects = events.flatMap((event) =>
    event.type === "object" && event.action !== "deleted" ? event.object : [],
  );
  const spansNamespaces = objects.some(({ namespace = preview.namespace }) => namespace !== preview.namespace);
  const apps = useCluster(spansNamespaces ? undefined : preview.namespace, nowMs).apps.filter((app) =>
    objects.some(
      (one) => one.kind.toLowerCase() === app.typeName && one.name === app.name && one.namespace === app.namespace,
    ),
  );
  const ownApps = apps.filter(({ namespace }) => namespace === preview.namespace);
  const domains = useDomainStatuses(preview.namespace, ownApps, nowMs);
  const steps = events.flatMap((event) => {
    if (event.type === "object") {
      // The release's log lists a Compose project's other objects.
      const { kind, name } = event.object;
      const noun = preview.project === undefined ? kind : texts.nouns[kind];
      return noun ? ({ icon: "check", text: `${texts.actions[event.action]}: ${noun} ${name}` } as const) : [];
    }
    if (event.type === "progress")
      return { icon: "clock", text: event.isEvidence ? event.text : forConsole(event.text) } as const;
    return event.type === "note" && !preview.codedNotes?.some((note) => equalJson(note, event))
      ? ({ icon: "info", text: forConsole(event.consoleText ?? event.text) } as const)
      : [];
  });
  return (
    <>
      {hasSucceeded === undefined && (
        <Notice tone={isRunning ? "info" : "warning"}>
          {isRunning ? runningText : texts.connectionLost(remainingCount)}
        </Notice>
      )}
      {hasSucceeded === true && <Notice tone="good">{wording.succeeded}</Notice>}
      {(errors.length > 0 || hasSucceeded === false) && (
        <Notice tone="bad">
          <strong>{wording.failed}</strong>
          {errors.map((text) => (
            <p key={text} class="problem">
              {text}
            </p>
          ))}
        </Notice>
      )}
      <DeployedApps apps={apps} domains={domains} />
      {buildLog !== "" && (
        <Card title={texts.buildLog}>
          <LogText label={texts.buildLog} text={buildLog} />
        </Card>
      )}
      {steps.length > 0 && (
        <Card title={texts.title}>
          <div class="deploy-steps" role="log">
            {steps.map(({ icon, text }, index) => (
              <div key={index}>
                <Icon name={icon} />
                <span>{text}</span>
              </div>
            ))}
          </div>
        </Card>
      )}
      <button type="button" disabled={isRunning} onClick={onBack}>
        {wording.back}
      </button>
    </>
  );
}

function DeployedApps({ apps, domains }: { readonly apps: readonly App[]; readonly domains: readonly DomainStatus[] }) {
  const [first] = apps;
  if (first === undefined) return null;
  return (
    <Card title={texts.apps} actions={<a href={linkToProject(first)}>{texts.openProject}</a>}>
      <ul class="deploy-changes">
        {apps.map((app) => (
          <li key={`${app.namespace}/${app.typeName}/${app.name}`} class="row">
            <AppStatus app={app} />
            <a href={linkToApp(app)}>{app.name}</a>
            {app.addresses.map(
              ({ text, url }) =>
                url && (
                  <a key={url} class="mono" href={url} target="_blank" rel="noreferrer">
                    {text}
                  </a>
                ),
            )}
            {app.health === "bad" && <small>{reasonOf(app)}</small>}
          </li>
        ))}
      </ul>
      <CertificateNotices domains={domains} canRetry />
    </Card>
  );
}
