/**
 * The dialog for deleting an app or a project. The server selects the objects to delete in the same way as for `wherry
 * compose down`.
 */
import { useState } from "preact/hooks";
import type { RemovalRequest } from "../../../../apps/deploy/plan/plan.ts";
import type { Preview } from "../../../../apps/deploy/preview.ts";
import { savedFilesSecretName, savedSettingsSecretName } from "../../../../apps/deploy/route/protocol.ts";
import { linkTo } from "../../hooks.ts";
import { confirmAction, Notice } from "../../ui/index.ts";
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
  /** The Git source that would re-create the apps, if any. */
  readonly gitSource?: string | undefined;
  /** The Helm release that would re-create the apps, if any. */
  readonly helmRelease?: string | undefined;
  readonly domains: readonly string[];
}

interface RemovalOption {
  readonly request: RemovalRequest;
  readonly preview: Preview;
}

async function loadRemovalOption(baseRequest: RemovalRequest, deleteVolumes: boolean): Promise<RemovalOption> {
  const request = { ...baseRequest, volumes: deleteVolumes, onlyToTrash: true };
  const preview = await previewRemoval(request);
  if (preview.problems.length > 0) throw new Error(texts.nothingDeleted(preview.problems.join("\n")));
  return { request, preview };
}

/** Shows what is deleted, deletes it if the user agrees, and then opens the list of apps. */
export async function confirmAndRemove(removal: Removal): Promise<void> {
  const { name, request } = removal;
  const keepVolumesOption = await loadRemovalOption(request, false);
  // Previewing the deletion of the volumes can fail, for example if the user may not delete PVCs. In that case, the
  // only option is to keep the volumes.
  const trashVolumesOption = await loadRemovalOption(request, true).catch(() => keepVolumesOption);
  let chosen = trashVolumesOption;
  const text = (
    <RemovalEffects
      {...removal}
      keepVolumesOption={keepVolumesOption}
      trashVolumesOption={trashVolumesOption}
      onChoose={(one) => (chosen = one)}
    />
  );
  const dialog = {
    title: texts.confirmTitle(name),
    confirmLabel: texts.confirmLabel,
    typeToConfirm: name,
    text,
  };
  if (!(await confirmAction(dialog))) return;
  const hashAtStart = location.hash;
  const events = await startAndFollowRun(
    "remove",
    JSON.stringify({ ...chosen.request, ...confirmationFieldsOf(chosen.preview) }),
  );
  if (hasRunSucceeded(events)) {
    // Open the app list only if the user is still on the same page.
    if (location.hash === hashAtStart) location.hash = linkTo("apps");
    return;
  }
  // Report the failure in a dialog, because the app's page may be gone by now.
  const cause = errorsOf(events).join("\n") || texts.resultUnknown;
  await confirmAction({ title: texts.failed, text: cause, confirmLabel: texts.close, buttonStyle: "primary" });
}

interface EffectsProps extends Removal {
  readonly keepVolumesOption: RemovalOption;
  /** The option that moves the volumes to the trash. */
  readonly trashVolumesOption: RemovalOption;
  readonly onChoose: (choice: RemovalOption) => void;
}

function RemovalEffects({
  request,
  gitSource,
  helmRelease,
  domains,
  keepVolumesOption,
  trashVolumesOption,
  onChoose,
}: EffectsProps) {
  const [choice, setChoice] = useState(trashVolumesOption);
  const objectsDeletedBy = ({ preview }: RemovalOption) =>
    preview.changes.flatMap(({ action, object }) => (action === "delete" ? object : []));
  const volumes = objectsDeletedBy(trashVolumesOption).filter(({ kind }) => kind === claimKind);
  const objects = objectsDeletedBy(choice).filter(({ kind }) => kind !== claimKind);
  const { kept, hazards } = choice.preview;
  const toggle = () => {
    const other = choice === trashVolumesOption ? keepVolumesOption : trashVolumesOption;
    setChoice(other);
    onChoose(other);
  };
  return (
    <>
      {gitSource && hazards.length === 0 && <Notice tone="warning">{texts.gitSourceWarning(gitSource)}</Notice>}
      {helmRelease && <Notice tone="warning">{texts.helmWarning(helmRelease)}</Notice>}
      <ul class="effects">
        <li>
          {request.project === undefined
            ? texts.deletedObjects(objects.map(({ kind, name }) => `${kind} ${name}`))
            : texts.deletedServices(objects.flatMap(({ kind, name }) => (workloadKinds.includes(kind) ? name : [])))}
        </li>
        {objects.some(
          ({ name }) => name.startsWith(savedFilesSecretName("")) || name.startsWith(savedSettingsSecretName("")),
        ) && <li>{texts.savedFilesWarning}</li>}
        {domains.length > 0 && <li>{texts.lostAddresses(domains)}</li>}
        {kept.map(({ object: { kind, name }, reason }) => (
          <li key={`${kind}/${name}`}>
            {strings.review.keptBecause({ kind: kind === claimKind ? texts.volume : kind, name }, reason)}
          </li>
        ))}
        {volumes.length === 0 && <li>{texts.noVolumes}</li>}
      </ul>
      <HazardCheckboxes hazards={hazards} />
      {volumes.length > 0 && (
        <>
          <label class="choice">
            <input type="checkbox" checked={choice === trashVolumesOption} onChange={toggle} />
            {texts.trashVolumes(volumes.map(({ name }) => name))}
          </label>
          <small>{texts.trashHint}</small>
        </>
      )}
    </>
  );
}
