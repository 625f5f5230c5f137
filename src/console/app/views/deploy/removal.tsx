/** The dialog for deleting an app. It is `wherry remove`, and its checkbox is `--volumes`. */

import { useState } from "preact/hooks";
import type { Preview } from "../../../../apps/check/preview.ts";
import type { RemovalRequest } from "../../../../apps/plan/facts/plan.ts";
import type { Source } from "../../../../apps/sources/definition/source.ts";
import { forConsole } from "../../../../wherry_api/deploy/console_text.ts";
import { linkTo } from "../../hooks.ts";
import { confirmAction, Notice } from "../../ui/index.ts";
import { leaveTo } from "../../unsaved_edits.ts";
import { sendSourceRequest } from "../sources/source_api.ts";
import { confirmationFieldsOf, previewRemoval } from "./deploy_api.ts";
import { HazardCheckboxes } from "./hazards.tsx";
import { errorsOf, hasRunSucceeded, startAndFollowRun } from "./run_stream.ts";
import { strings } from "./strings.ts";

const { removal: texts } = strings;
const claimKind = "PersistentVolumeClaim";
const workloadKinds = ["Deployment", "DaemonSet", "Job", "CronJob"];

interface Removal {
  readonly name: string;
  readonly request: RemovalRequest;
  /** The app's Git source. It is paused, or deleted with the volumes. */
  readonly source?: Source | undefined;
  /** True if a release can bring the app back. */
  readonly hasReleases?: boolean;
  /** True if only the volumes and settings are left. */
  readonly isDeleted?: boolean;
  /** The Helm release that would re-create the apps, if any. */
  readonly helmRelease?: string | undefined;
  readonly domains: readonly string[];
}

interface RemovalOption {
  readonly request: RemovalRequest;
  readonly preview: Preview;
}

async function loadRemovalOption(baseRequest: RemovalRequest, volumes: boolean): Promise<RemovalOption> {
  const request = { ...baseRequest, volumes, forgets: volumes };
  const preview = await previewRemoval(request);
  if (preview.problems.length > 0) throw new Error(texts.nothingDeleted(forConsole(preview.problems.join("\n"))));
  return { request, preview };
}

/** Shows what is deleted, deletes it if the user agrees, and then opens the list of apps. */
export async function confirmAndRemove(removal: Removal): Promise<void> {
  const { name, request, source, isDeleted = false } = removal;
  const initial = await loadRemovalOption(request, isDeleted);
  // A user who may not delete volumes gets no checkbox.
  const withVolumes = isDeleted ? undefined : await loadRemovalOption(request, true).catch(() => undefined);
  let chosen = initial;
  const text = (
    <RemovalEffects {...removal} initial={initial} withVolumes={withVolumes} onChoose={(one) => (chosen = one)} />
  );
  const dialog = { title: texts.confirmTitle(name), confirmLabel: texts.confirmLabel, typeToConfirm: name, text };
  if (!(await confirmAction(dialog))) return;
  const hashAtStart = location.hash;
  // The source is paused first and deleted last, so an interrupted deletion can be repeated.
  if (source !== undefined && source.pausedBy === undefined) await sendSourceRequest("POST", [source.name, "pause"]);
  const events = await startAndFollowRun(
    "remove",
    JSON.stringify({ ...chosen.request, ...confirmationFieldsOf(chosen.preview) }),
  );
  if (hasRunSucceeded(events)) {
    if (source !== undefined && chosen.request.volumes) await sendSourceRequest("DELETE", [source.name]);
    // Open the app list only if the user is still on the same page.
    if (location.hash === hashAtStart) leaveTo(linkTo("apps"));
    return;
  }
  // Report the failure in a dialog, because the app's page may be gone by now.
  const cause = errorsOf(events).join("\n") || texts.resultUnknown;
  await confirmAction({ title: texts.failed, text: cause, confirmLabel: texts.close, buttonStyle: "primary" });
}

interface EffectsProps extends Removal {
  readonly initial: RemovalOption;
  readonly withVolumes: RemovalOption | undefined;
  readonly onChoose: (choice: RemovalOption) => void;
}

const objectsDeletedBy = ({ preview }: RemovalOption) =>
  preview.changes.flatMap(({ action, object }) => (action === "delete" ? object : []));
const volumesDeletedBy = (option: RemovalOption) =>
  objectsDeletedBy(option).flatMap(({ kind, name }) => (kind === claimKind ? name : []));

function RemovalEffects(props: EffectsProps) {
  const { request, source, helmRelease, hasReleases, domains, initial, withVolumes, onChoose } = props;
  const [choice, setChoice] = useState(initial);
  const isProject = request.project !== undefined;
  const objects = objectsDeletedBy(choice).filter(({ kind }) => kind !== claimKind);
  const services = objects.flatMap(({ kind, name }) => (workloadKinds.includes(kind) ? name : []));
  const { kept, hazards, notes, codedNotes = [] } = choice.preview;
  // Any other note may say that a volume has no trash.
  const areAllOfFiles = codedNotes.every(({ code }) => code === "DataOutsideVolumes" || code === "DataAtRisk");
  const trashed = areAllOfFiles ? volumesDeletedBy(choice) : [];
  const choose = (option: RemovalOption) => {
    setChoice(option);
    onChoose(option);
  };
  return (
    <>
      {helmRelease && <Notice tone="warning">{texts.helmWarning(helmRelease)}</Notice>}
      <ul class="effects">
        {!isProject && <li>{texts.deletedObjects(objects.map(({ kind, name }) => `${kind} ${name}`))}</li>}
        {isProject && services.length > 0 && <li>{texts.deletedServices(services)}</li>}
        {domains.length > 0 && <li>{texts.lostAddresses(domains)}</li>}
        {kept
          .filter(({ object }) => !(isProject && object.kind === "Secret"))
          .map(({ object: { kind, name }, reason }) => (
            <li key={`${kind}/${name}`}>
              {strings.review.keptBecause({ kind: kind === claimKind ? texts.volume : kind, name }, reason)}
            </li>
          ))}
        {!choice.request.volumes && <li>{hasReleases ? texts.canComeBack : texts.volumesStay}</li>}
        {!choice.request.volumes && source && <li>{texts.sourcePaused(source.name)}</li>}
      </ul>
      {withVolumes && (
        <p>
          <label class="choice">
            <input
              type="checkbox"
              checked={choice === withVolumes}
              onChange={() => choose(choice === initial ? withVolumes : initial)}
            />
            {texts.withVolumes(volumesDeletedBy(withVolumes))}
          </label>
        </p>
      )}
      {choice.request.volumes && (
        <Notice tone="warning">
          <p>{texts.permanent}</p>
          {source && <p>{texts.sourceDeleted(source.name)}</p>}
          {trashed.length > 0 && <p>{texts.trashHint(trashed)}</p>}
          {notes.map(forConsole).map((note) => (
            <p key={note}>{texts.warning(note)}</p>
          ))}
        </Notice>
      )}
      <HazardCheckboxes hazards={hazards.filter(({ id }) => id !== `owner:source:${source?.name}`)} />
    </>
  );
}
