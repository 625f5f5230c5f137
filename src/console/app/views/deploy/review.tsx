import { useEffect, useRef, useState } from "preact/hooks";
import type { Change, Preview } from "../../../../apps/check/preview.ts";
import type { ApplyEvent, DeployRequest } from "../../../../apps/deploy/protocol/protocol.ts";
import type { FieldChange } from "../../../../apps/model/objects/field_diff.ts";
import { Card, Failure } from "../../components.tsx";
import { settingChangesOf } from "../../model/deploy/change_words.ts";
import { Badge, confirmAction, Icon, Notice, useAction } from "../../ui/index.ts";
import { useUnsavedEdits } from "../../unsaved_edits.ts";
import { DiffLines } from "../diff_lines.tsx";
import { ServerText } from "../server_text.tsx";
import { applyFiles, confirmationFieldsOf, previewFiles } from "./deploy_api.ts";
import { confirmHazards, HazardCheckboxes } from "./hazards.tsx";
import { Progress } from "./progress.tsx";
import { hasRunSucceeded, hazardsOf } from "./run_stream.ts";
import { strings } from "./strings.ts";

/**
 * A deploy request whose preview has no errors. The preview may still list hazards (risks that the user must confirm).
 */
export interface Plan {
  readonly request: DeployRequest;
  readonly preview: Preview;
  readonly servicesToBuild?: readonly string[] | undefined;
}

interface ReviewProps extends Plan {
  /**
   * True if deploying would revert changes that were made directly in the cluster. This happens if the request reuses
   * the saved files of an earlier deploy, and the app has been modified since.
   */
  readonly revertsClusterChanges?: boolean;
  /** False if the request has nothing that the user has entered (default: true). */
  readonly hasEdits?: boolean;
  readonly nowMs: number;
  readonly onBack: () => void;
  readonly onDeployed?: () => void;
  readonly onFailed?: () => void;
}

const { review: texts } = strings;
/**
 * The badge colour of each action. Changes are listed in the order of these keys. An "orphan" is an object that is no
 * longer in the files but stays in the cluster.
 */
const tones = {
  delete: "bad",
  replace: "warning",
  change: "info",
  orphan: "warning",
  create: "good",
  unchanged: "neutral",
} as const;
const rank = ({ action }: Pick<Change, "action">) => Object.keys(tones).indexOf(action);
const titleOf = ({ object }: Change) => `${object.kind} ${object.name}`;

/** Shows a preview, and applies it if the user agrees. */
export function Review(props: ReviewProps) {
  const { revertsClusterChanges, hasEdits = true, nowMs, onBack, onDeployed, onFailed } = props;
  // Leaving a file out of a build changes the plan.
  const [changedPlan, setChangedPlan] = useState<Plan>();
  const { request, preview, servicesToBuild = [] } = changedPlan ?? props;
  const [events, setEvents] = useState<readonly ApplyEvent[]>();
  const [remainingChanges, setRemainingChanges] = useState<Preview>();
  const { run, isBusy, failure } = useAction();
  const topElement = useFocusAtTop(events === undefined);
  // A deploy that runs goes on without the page. One that has failed may have saved nothing.
  useUnsavedEdits(hasEdits && (events === undefined || hasRunSucceeded(events) === false));
  const leaveOut = (id: string) =>
    run(async () => {
      const changed = { ...request, allow: [...(request.allow ?? []), id] };
      const response = await previewFiles(changed);
      if (response.preview === undefined) throw new Error(response.problem);
      setChangedPlan({ request: changed, preview: response.preview, servicesToBuild: response.servicesToBuild });
    });
  const deploy = async (event: SubmitEvent) => {
    event.preventDefault();
    const isConfirmed = (name: string) =>
      preview.hazards.some(({ dropped }) => dropped?.service === name && dropped.path === undefined);
    // A Compose project's other objects follow from its files and settings, so only its services need a question.
    const removed =
      preview.project !== undefined && preview.services !== undefined
        ? preview.services.flatMap(({ action, name, text }) =>
            action === "delete" && !isConfirmed(name) ? `${name}: ${text}` : [],
          )
        : preview.changes.filter(({ action }) => action === "delete" || action === "replace").map(titleOf);
    const confirmation = {
      title: texts.confirmTitle,
      text: texts.confirmText(removed),
      confirmLabel: texts.deploy,
    };
    if (removed.length > 0 && !(await confirmAction(confirmation))) return;
    setEvents([]);
    const hasStarted = await run(async () => {
      const { digest, allow: confirmed } = confirmationFieldsOf(preview);
      const confirmedRequest = { ...request, digest, allow: [...(request.allow ?? []), ...confirmed] };
      let allEvents = await applyFiles(confirmedRequest, setEvents);
      // Some hazards are found only by a build, a pull or a rehearsal, so the preview did not list them.
      const hazards = servicesToBuild.length > 0 || request.pull || request.rehearse ? hazardsOf(allEvents) : [];
      if (hazards.length > 0 && (await confirmHazards(hazards))) {
        const allow = [...confirmedRequest.allow, ...hazards.map(({ id }) => id)];
        allEvents = await applyFiles({ ...confirmedRequest, allow }, setEvents);
      }
      if (hasRunSucceeded(allEvents)) onDeployed?.();
      else onFailed?.();
      // If the server reported no result, for example because it restarted, preview again to find out what is left to
      // apply.
      if (hasRunSucceeded(allEvents) === undefined)
        setRemainingChanges((await previewFiles(request).catch(() => undefined))?.preview);
    });
    if (!hasStarted) setEvents(undefined);
  };
  return (
    <div class="review" ref={topElement} tabIndex={-1}>
      {events === undefined ? (
        <form onSubmit={deploy}>
          <HazardCheckboxes hazards={preview.hazards} onAlternative={leaveOut} />
          {revertsClusterChanges && !preview.savedEdits?.length && (
            <Notice tone="warning">{texts.revertWarning}</Notice>
          )}
          {request.pull && <Notice tone="info">{texts.pullNotice}</Notice>}
          {request.recreate && <Notice tone="info">{texts.recreateNotice}</Notice>}
          {servicesToBuild.length > 0 && <Notice tone="info">{texts.buildNotice(servicesToBuild)}</Notice>}
          <Changes preview={preview} pulls={request.pull} />
          <Failure failure={failure} />
          <ReviewButtons onBack={onBack} />
        </form>
      ) : (
        <Progress
          preview={preview}
          events={events}
          remainingChanges={remainingChanges}
          isRunning={isBusy}
          nowMs={nowMs}
          onBack={onBack}
        />
      )}
    </div>
  );
}

/** Moves the keyboard's focus to an element whenever `step` changes, because the focused button has left the page. */
export function useFocusAtTop(step?: unknown) {
  const element = useRef<HTMLDivElement>(null);
  useEffect(() => {
    element.current?.focus({ preventScroll: true });
    scrollTo(0, 0);
  }, [step]);
  return element;
}

export function ReviewButtons({ isBusy, onBack }: { readonly isBusy?: boolean; readonly onBack: () => void }) {
  return (
    <div class="buttons">
      <button type="submit" class="primary" aria-disabled={isBusy}>
        <Icon name="deploy" />
        {texts.deploy}
      </button>
      <button type="button" onClick={onBack}>
        {texts.back}
      </button>
    </div>
  );
}

interface ChangesProps {
  readonly preview: Preview;
  /** Whether the deploy asks for newer images. A preview does not, so it cannot know that a service is unchanged. */
  readonly pulls?: boolean | undefined;
  readonly wording?: Readonly<Record<"noChanges" | "orphans", string>>;
}

export function Changes({ preview, pulls, wording = texts }: ChangesProps) {
  const { namespace, project, changes, codedNotes = [], kept, services = [] } = preview;
  const notes = preview.notes.map((note) => codedNotes.find(({ text }) => text === note)?.consoleText ?? note);
  const changed = changes.filter(({ action }) => action !== "unchanged").sort((a, b) => rank(a) - rank(b));
  const isUnchanged = !pulls && changed.length === 0 && services.every(({ action }) => action === "unchanged");
  return (
    <>
      {notes.length > 0 && (
        <Notice tone="warning">
          <strong>{texts.notes}</strong>
          <ul>
            {notes.map((note) => (
              <li key={note}>
                <ServerText text={note} />
              </li>
            ))}
          </ul>
        </Notice>
      )}
      {services.some(({ text }) => /^starts(;|$)/.test(text)) && <Notice tone="warning">{texts.startsNotice}</Notice>}
      <Edits title={texts.edits} edits={preview.edits} />
      <Edits title={texts.savedEdits} hint={texts.savedEditsHint} edits={preview.savedEdits} />
      <Card title={texts.title(project ?? namespace)}>
        {isUnchanged && <p>{wording.noChanges}</p>}
        <ul class="deploy-changes services">
          {services
            .toSorted((a, b) => rank(a) - rank(b))
            .map(({ name, action, text }, index) => (
              <li key={index} class="row">
                <strong>{name}</strong>
                {pulls && text === "unchanged" ? (
                  <Badge tone="info">{texts.mayUpdate}</Badge>
                ) : (
                  <Badge tone={tones[action]}>{text}</Badge>
                )}
              </li>
            ))}
        </ul>
        {changed.some(({ action, object }) => action === "orphan" && object.kind !== "PersistentVolumeClaim") && (
          <p class="quiet">{wording.orphans}</p>
        )}
        {/* Manifests are written as objects, so their owner sees those at once. */}
        <details open={project === undefined || services.length === 0}>
          <summary>{texts.details}</summary>
          <ul class="deploy-changes">
            {changed.map((change) => (
              <li key={JSON.stringify(change.object)}>
                <ChangeRow change={change} namespace={namespace} />
              </li>
            ))}
          </ul>
          {changed.length < changes.length && <p class="quiet">{texts.unchanged(changes.length - changed.length)}</p>}
          {kept.map(({ object, reason }) => (
            <p key={JSON.stringify(object)} class="quiet">
              {texts.keptBecause(object, reason)}
            </p>
          ))}
        </details>
      </Card>
    </>
  );
}

interface EditsProps {
  readonly title: string;
  readonly hint?: string;
  readonly edits: Preview["edits"];
}

function Edits({ title, hint, edits = [] }: EditsProps) {
  if (edits.length === 0) return null;
  const settings = settingChangesOf(edits.find(({ path }) => path === undefined)?.lines ?? []);
  const files = edits.filter(({ path }) => path !== undefined);
  return (
    <Card title={title}>
      {hint && <p class="quiet">{hint}</p>}
      <ul class="deploy-changes">
        {settings.map(({ action, text }) => (
          <li key={action + text} class="row">
            <Badge tone={tones[action]}>{texts.settingActions[action]}</Badge>
            <span>{text}</span>
          </li>
        ))}
      </ul>
      {files.map(({ path, action, lines }) => (
        <div key={path} class="edit">
          <p>
            <strong>{path}</strong>{" "}
            <span class="quiet">
              {texts.editActions[action]}
              {lines.length === 0 && action !== "removed" && texts.linesHidden}
            </span>
          </p>
          {lines.length > 0 && <DiffLines lines={lines} />}
        </div>
      ))}
    </Card>
  );
}

function ChangeRow({ change, namespace }: { readonly change: Change; readonly namespace: string }) {
  const { action, object, fields } = change;
  const title = (
    <>
      <Badge tone={tones[action]}>{texts.actions[action]}</Badge>
      <span>
        {object.kind} <strong>{object.name}</strong>
        {(object.namespace ?? namespace) !== namespace && ` (${object.namespace})`}
      </span>
    </>
  );
  if (fields.length === 0) return <div class="row">{title}</div>;
  return (
    <details open={action !== "create"}>
      <summary class="row">
        {title}
        <Icon name="chevron" />
      </summary>
      <dl>{fields.map(fieldRows)}</dl>
    </details>
  );
}

function fieldRows({ path, before, after }: FieldChange) {
  return (
    <div key={path}>
      <dt>{path}</dt>
      {before !== undefined && (
        <dd class="before">
          <del title={texts.before}>{before}</del>
        </dd>
      )}
      {after !== undefined && (
        <dd class="after">
          <ins title={texts.after}>{after}</ins>
        </dd>
      )}
    </div>
  );
}
