import type { Preview } from "../../../../deploy/preview.ts";
import type { ApplyEvent } from "../../../../deploy/route/protocol.ts";
import { useCluster } from "../../cluster.ts";
import { Card, Health } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { linkToProject } from "../../model/projects.ts";
import { Icon, Notice } from "../../ui/index.ts";
import { errorsOf, outcomeOf } from "./run_stream.ts";
import { strings } from "./strings.ts";

interface ProgressProps {
  readonly preview: Preview;
  readonly events: readonly ApplyEvent[];
  /** A new preview, if the run's end is unknown. */
  readonly remaining: Preview | undefined;
  readonly isRunning: boolean;
  readonly nowMs: number;
  readonly back: () => void;
}

const { progress: texts } = strings;

export function Progress({ preview, events, remaining, isRunning, nowMs, back }: ProgressProps) {
  const isOk = outcomeOf(events);
  const errors = errorsOf(events);
  const left = remaining?.changes.filter(({ action }) => action !== "unchanged" && action !== "orphan").length;
  const steps = events.flatMap((event) => {
    if (event.type === "object")
      return {
        icon: "check",
        text: `${texts.actions[event.action]}: ${event.object.kind} ${event.object.name}`,
      } as const;
    if (event.type === "progress") return { icon: "clock", text: event.text } as const;
    return event.type === "note" && !preview.notes.includes(event.text)
      ? ({ icon: "info", text: event.text } as const)
      : [];
  });
  return (
    <>
      {isOk === undefined && (
        <Notice tone={isRunning ? "info" : "warning"}>{isRunning ? texts.running : texts.lost(left)}</Notice>
      )}
      {isOk === true && <Notice tone="good">{texts.succeeded}</Notice>}
      {(errors.length > 0 || isOk === false) && (
        <Notice tone="bad">
          <strong>{texts.failed}</strong>
          {errors.map((text) => (
            <p key={text} class="problem">
              {text}
            </p>
          ))}
        </Notice>
      )}
      <DeployedApps namespace={preview.namespace} events={events} nowMs={nowMs} />
      {steps.length > 0 && (
        <Card title={texts.title}>
          <div class="deploy-steps" role="log">
            {steps.map(({ icon, text }, at) => (
              <div key={at}>
                <Icon name={icon} />
                <span>{text}</span>
              </div>
            ))}
          </div>
        </Card>
      )}
      <button type="button" disabled={isRunning} onClick={back}>
        {texts.back}
      </button>
    </>
  );
}

interface DeployedAppsProps extends Pick<ProgressProps, "events" | "nowMs"> {
  readonly namespace: string;
}

function DeployedApps({ namespace, events, nowMs }: DeployedAppsProps) {
  const objects = events.flatMap((event) => (event.type === "object" ? [event.object] : []));
  const isElsewhere = objects.some((object) => (object.namespace ?? namespace) !== namespace);
  const apps = useCluster(isElsewhere ? undefined : namespace, nowMs).apps.filter((app) =>
    objects.some(
      (one) => one.kind.toLowerCase() === app.word && one.name === app.name && one.namespace === app.namespace,
    ),
  );
  const [first] = apps;
  if (first === undefined) return null;
  return (
    <Card title={texts.apps} actions={<a href={linkToProject(first)}>{texts.project}</a>}>
      <ul class="deploy-changes">
        {apps.map((app) => (
          <li key={`${app.namespace}/${app.word}/${app.name}`} class="row">
            <Health health={app.health} />
            <a href={linkTo("app", app.namespace, app.word, app.name)}>{app.name}</a>
            {app.addresses.map(
              ({ text, url }) =>
                url && (
                  <a key={url} class="mono" href={url} target="_blank" rel="noreferrer">
                    {text}
                  </a>
                ),
            )}
          </li>
        ))}
      </ul>
    </Card>
  );
}
