/**
 * The dialog for deleting an app or a project. The server decides which objects to delete, as for `wherry compose
 * down`.
 */
import { useState } from "preact/hooks";
import type { RemovalRequest } from "../../../../deploy/plan/plan.ts";
import type { Preview } from "../../../../deploy/preview.ts";
import { savedFilesSecret } from "../../../../deploy/route/protocol.ts";
import { linkTo } from "../../hooks.ts";
import { confirmAction, Notice } from "../../ui/index.ts";
import { confirmationOf, previewRemoval } from "./deploy_api.ts";
import { HazardChoices } from "./hazards.tsx";
import { errorsOf, followRun, outcomeOf } from "./run_stream.ts";
import { strings } from "./strings.ts";

const { removal: texts } = strings;
const claimKind = "PersistentVolumeClaim";

interface Removal {
  readonly subject: "app" | "project";
  readonly name: string;
  readonly request: RemovalRequest;
  /** The Git source that would re-create the apps, if any. */
  readonly source?: string | undefined;
  /** The Helm release that would re-create the apps, if any. */
  readonly helm?: string | undefined;
  readonly domains: readonly string[];
}

interface RemovalOption {
  readonly request: RemovalRequest;
  readonly preview: Preview;
}

async function previewOption(baseRequest: RemovalRequest, volumes: boolean): Promise<RemovalOption> {
  const request = { ...baseRequest, volumes, onlyToTrash: true };
  const preview = await previewRemoval(request);
  if (preview.problems.length > 0) throw new Error(texts.unchanged(preview.problems.join("\n")));
  return { request, preview };
}

/** Shows what is deleted, deletes it if the user agrees, and then opens the list of apps. */
export async function confirmAndRemove(removal: Removal): Promise<void> {
  const { subject, name, request } = removal;
  const keepVolumes = await previewOption(request, false);
  // Previewing the deletion of the volumes can fail, for example if the user may not delete PVCs. In that case, the
  // only option is to keep the volumes.
  const trashVolumes = await previewOption(request, true).catch(() => keepVolumes);
  let chosen = trashVolumes;
  const text = (
    <RemovalEffects {...removal} keeping={keepVolumes} trashing={trashVolumes} choose={(one) => (chosen = one)} />
  );
  const question = { title: texts.question[subject](name), verb: texts.verb[subject], typeToConfirm: name, text };
  if (!(await confirmAction(question))) return;
  const page = location.hash;
  const events = await followRun("remove", JSON.stringify({ ...chosen.request, ...confirmationOf(chosen.preview) }));
  if (outcomeOf(events)) {
    // Open the app list only if the user is still on the same page.
    if (location.hash === page) location.hash = linkTo("apps");
    return;
  }
  // Report the failure in a dialog, because the app's page may be gone by now.
  const cause = errorsOf(events).join("\n") || texts.unknown;
  await confirmAction({ title: texts.failed, text: cause, verb: texts.close, button: "primary" });
}

interface EffectsProps extends Removal {
  /** The option that keeps the volumes. */
  readonly keeping: RemovalOption;
  /** The option that moves the volumes to the trash. */
  readonly trashing: RemovalOption;
  readonly choose: (choice: RemovalOption) => void;
}

function RemovalEffects({ source, helm, domains, keeping, trashing, choose }: EffectsProps) {
  const [choice, setChoice] = useState(trashing);
  const deletedBy = ({ preview }: RemovalOption) =>
    preview.changes.flatMap(({ action, object }) => (action === "delete" ? object : []));
  const volumes = deletedBy(trashing).filter(({ kind }) => kind === claimKind);
  const objects = deletedBy(choice).filter(({ kind }) => kind !== claimKind);
  const { kept, hazards } = choice.preview;
  const toggle = () => {
    const other = choice === trashing ? keeping : trashing;
    setChoice(other);
    choose(other);
  };
  return (
    <>
      {source && hazards.length === 0 && <Notice tone="warning">{texts.source(source)}</Notice>}
      {helm && <Notice tone="warning">{texts.helm(helm)}</Notice>}
      <ul class="effects">
        <li>{texts.deleted(objects.map(({ kind, name }) => `${kind} ${name}`))}</li>
        {objects.some(({ name }) => name.startsWith(savedFilesSecret(""))) && <li>{texts.savedFiles}</li>}
        {domains.length > 0 && <li>{texts.domains(domains)}</li>}
        {kept.map(({ object, reason }) => (
          <li key={`${object.kind}/${object.name}`}>{strings.review.kept(object, reason)}</li>
        ))}
        {volumes.length === 0 && <li>{texts.noVolumes}</li>}
      </ul>
      <HazardChoices hazards={hazards} />
      {volumes.length > 0 && (
        <>
          <label class="choice">
            <input type="checkbox" checked={choice === trashing} onChange={toggle} />
            {texts.volumes(volumes.map(({ name }) => name))}
          </label>
          <small>{texts.trash}</small>
        </>
      )}
    </>
  );
}
