/** Turns an edit on an app's page into a previewed release: of its saved files, or of its Git source. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Preview } from "../../../../apps/check/preview.ts";
import type { DeployRequest } from "../../../../apps/deploy/protocol/protocol.ts";
import type { Source, SourceChange } from "../../../../apps/sources/definition/source.ts";
import { ApiFailure } from "../../api.ts";
import { Failure } from "../../components.tsx";
import { type AppEdit, editedRequest, sourceChangeOf } from "../../model/deploy/app_edit.ts";
import { formOf, revertsChanges } from "../../model/deploy/file_form.ts";
import { Notice, useAction } from "../../ui/index.ts";
import { leaveTo, useUnsavedEdits } from "../../unsaved_edits.ts";
import { previewFiles, problemOf, readSavedRequest } from "../deploy/deploy_api.ts";
import { useUneditedPreview } from "../deploy/deploy_file.tsx";
import { HazardCheckboxes } from "../deploy/hazards.tsx";
import { Changes, type Plan, Review, ReviewButtons, useFocusAtTop } from "../deploy/review.tsx";
import { previewSourceChange, saveSource } from "../sources/source_api.ts";
import { strings } from "./strings.ts";
import type { ProjectDetails } from "./use_project.ts";

interface SourcePlan {
  readonly source: Source;
  readonly change: SourceChange;
  readonly preview: Preview;
}

/**
 * While `review` is set, the tab shows it in place of its form. `onDeployed` clears the form. If `showPreview` finds
 * problems, it throws them.
 */
export function useEdit(project: ProjectDetails, nowMs: number, onDeployed: () => void) {
  const { editedSource: source, saved, namespace } = project;
  const [plan, setPlan] = useState<Plan | SourcePlan>();
  // The edit is put on top of the newest release, because another user may have deployed meanwhile.
  const readLatest = (): Promise<DeployRequest> => readSavedRequest(namespace, saved?.name ?? "");
  const unedited = useUneditedPreview(saved && !plan ? async () => formOf(await readLatest()) : undefined);
  const planOf = async (edit: AppEdit): Promise<Plan | SourcePlan> => {
    if (source !== undefined) {
      const change = { ...sourceChangeOf(edit), keepUser: true };
      return { source, change, preview: await previewSourceChange(source.name, change) };
    }
    const request = editedRequest(await readLatest(), edit);
    const response = await previewFiles(request);
    const { preview, servicesToBuild } = response;
    if (preview === undefined || preview.problems.length > 0) throw new ApiFailure(422, problemOf(response) ?? "");
    return { request, preview, servicesToBuild };
  };
  const showPreview = async (edit: AppEdit) => setPlan(await planOf(edit));
  const onBack = () => setPlan(undefined);
  const review: VNode | undefined =
    plan &&
    ("source" in plan ? (
      <SourceReview {...plan} onBack={onBack} onSaved={() => leaveTo(project.linkTo("releases"))} />
    ) : (
      <Review
        {...plan}
        revertsClusterChanges={revertsChanges(unedited)}
        nowMs={nowMs}
        onBack={onBack}
        onDeployed={onDeployed}
      />
    ));
  const drift = unedited?.drift;
  return { planOf, showPreview, drift, review: review && <div class="deploy">{review}</div>, action: useAction() };
}

interface SourceReviewProps extends SourcePlan {
  readonly onBack: () => void;
  readonly onSaved: () => void;
}

function SourceReview({ source, change, preview, onBack, onSaved }: SourceReviewProps) {
  const { run, isBusy, failure } = useAction();
  useUnsavedEdits(true);
  const save = async () => {
    const allow = preview.hazards.map(({ id }) => id);
    if (await saveSource("PATCH", [source.name], { ...change, allow })) onSaved();
  };
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    void run(save);
  };
  return (
    <div class="review" ref={useFocusAtTop()} tabIndex={-1}>
      <form onSubmit={submit}>
        <HazardCheckboxes hazards={preview.hazards} />
        <Notice tone={source.pausedBy ? "warning" : "info"}>
          {source.pausedBy ? strings.sourcePaused : strings.deploysNewestCommit}
        </Notice>
        <Changes preview={preview} />
        <Failure failure={failure} />
        <ReviewButtons isBusy={isBusy} onBack={onBack} />
      </form>
    </div>
  );
}
