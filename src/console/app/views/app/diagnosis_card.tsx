import { useLayoutEffect, useRef } from "preact/hooks";
import { diagnose } from "../../../../health/diagnosis/causes/diagnose.ts";
import type { AppRef } from "../../../../health/diagnosis/command_text.ts";
import { asSentence, type Cause } from "../../../../health/diagnosis/diagnosis.ts";
import type { Observation } from "../../../../health/diagnosis/observation.ts";
import { diagnosisForOwner } from "../../../../health/diagnosis/owner_diagnosis.ts";
import { projectOf } from "../../../../health/diagnosis/project_of.ts";
import type { AppOrigin } from "../../../../health/diagnosis/redeploy_advice.ts";
import { withStartAdvice } from "../../../../health/diagnosis/stopped_services.ts";
import { Command } from "../../components.tsx";
import type { App } from "../../model/apps.ts";
import { strings } from "../../strings.ts";
import { Icon } from "../../ui/index.ts";
import { useLogTail } from "./log_tail.ts";

interface DiagnosisCardProps {
  readonly app: App;
  readonly observation: Observation;
  /** The app that the service belongs to, with all of its services. */
  readonly project?: AppRef & { readonly apps: readonly App[] };
  /** Set on a page with several services. */
  readonly namesService?: boolean;
  /** Where a Compose project's files are (default: in an unknown directory). */
  readonly filesOrigin?: AppOrigin;
  readonly logsLink: string;
  readonly rollbackLink: string | undefined;
}

/** Shows why an app is failing, as the `wherry why` command does: the root cause, the last log lines and the remedy. */
export function DiagnosisCard(props: DiagnosisCardProps) {
  const { app, observation, namesService, filesOrigin = { type: "directory" }, logsLink, rollbackLink } = props;
  const tail = useLogTail(app, observation.nowMs);
  const { name, origin } = projectOf(app);
  const found = diagnose({ ...observation, lastLogLines: tail?.hasExited ? [tail] : [] });
  const diagnosis = withStartAdvice(found, props.project ?? app, props.project?.apps ?? []);
  const isService = origin === "compose";
  const [cause, ...otherCauses] = (
    isService
      ? diagnosisForOwner(diagnosis, { name, namespace: app.namespace, origin: filesOrigin }, app.name)
      : diagnosis
  ).causes;
  // Prefer the lines fetched from the pod. If there are none and the cause is a crash, show the lines saved with the
  // crash event. For any other cause, those saved lines would be misleading.
  const lines = (tail ?? (cause?.id === "Crash" ? diagnosis.lastLogLines[0] : undefined))?.lines.join("\n");
  const summary = cause?.summary ?? app.ownStatus.reason ?? "";
  const logBox = useRef<HTMLPreElement>(null);
  useLayoutEffect(() => logBox.current?.scrollTo(0, logBox.current.scrollHeight), [lines]);
  return (
    <section class={`card why tone-${app.status.state === "degraded" ? "warning" : "bad"}`}>
      <h2>
        <Icon name="warning" />
        <span>{namesService ? `${app.name}: ${summary}` : asSentence(summary)}</span>
      </h2>
      {cause?.evidence !== undefined && <p class="evidence">{cause.evidence}</p>}
      {lines !== undefined && (
        <>
          <h3>{strings.app.lastLogLines}</h3>
          {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it must be scrollable by keyboard */}
          <pre class="last-lines" ref={logBox} tabIndex={0}>
            {lines}
          </pre>
        </>
      )}
      {cause && <Remedy cause={cause} />}
      {otherCauses.map((other) => (
        <details key={`${other.id}${other.summary}`}>
          <summary>{strings.app.otherCause(other.summary)}</summary>
          {other.evidence !== undefined && <p class="evidence">{other.evidence}</p>}
          <Remedy cause={other} />
        </details>
      ))}
      {(lines !== undefined || rollbackLink) && (
        <div class="buttons">
          {lines !== undefined && (
            <a class="button" href={logsLink}>
              <Icon name="logs" />
              {strings.app.showFullLog}
            </a>
          )}
          {rollbackLink && (
            <a class="button" href={rollbackLink}>
              <Icon name="history" />
              {strings.app.compare}
            </a>
          )}
        </div>
      )}
    </section>
  );
}

function Remedy({ cause: { remedy } }: { readonly cause: Cause }) {
  return (
    <>
      <p>{remedy.text}:</p>
      <Command line={remedy.command} />
    </>
  );
}
