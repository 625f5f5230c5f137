import { useState } from "preact/hooks";
import { imageAppFiles, imageOfApp, isImageReference } from "../../../../wherry_api/deploy/image_app.ts";
import { Card, Failure } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { confirmAction, Field, Icon, useAction } from "../../ui/index.ts";
import { RunSettings } from "../app_settings/cards.tsx";
import { useBackups } from "../data/backups.tsx";
import { EditSavedFiles } from "../deploy/deploy_file.tsx";
import { plainTextInputProps } from "../deploy/preview_button.tsx";
import { ForkCards } from "../forks/fork_cards.tsx";
import { SaveBar } from "../settings/form_parts.tsx";
import { sendSourceRequest } from "../sources/source_api.ts";
import { SourceLine, StateNotice } from "../sources/source_parts.tsx";
import { DeleteCard } from "./delete_card.tsx";
import { EditElsewhere } from "./edit_elsewhere.tsx";
import { RunningSettings, SetInFiles } from "./running_settings.tsx";
import { strings } from "./strings.ts";
import { DriftNotice, UndeployedNotice } from "./undeployed_notice.tsx";
import { UpdatesCard } from "./updates.tsx";
import type { ProjectDetails, ProjectTabProps } from "./use_project.ts";
import { isDomainSetting, useSettingsForm } from "./use_settings_form.ts";

const { settings: texts } = strings;

/** A further part of the URL is a step of `EditSavedFiles`, such as "files" or "pull". */
export function SettingsTab({ project, params: [step], cluster, nowMs }: ProjectTabProps) {
  const { namespace, saved, id } = project;
  const savedImage = saved && imageOfApp(saved.files);
  const [typedImage, setTypedImage] = useState<string>();
  const newImage = typedImage?.trim() === savedImage ? undefined : typedImage?.trim();
  const isImageValid = newImage === undefined || isImageReference(newImage);
  const { editor, undeployed, drift, review, saveBar } = useSettingsForm(project, nowMs, () =>
    setTypedImage(undefined),
  );
  if (step && saved)
    return (
      <div class="deploy">
        <EditSavedFiles
          key={step}
          namespace={namespace}
          step={step}
          nowMs={nowMs}
          name={saved.name ?? ""}
          backLink={project.linkTo("settings")}
        />
      </div>
    );
  if (review) return review;
  // The files and the image of a release that was not applied completely may not run either.
  const hasUndeployed = !undeployed.every(isDomainSetting) || (saved && project.inForce) !== undefined;
  return (
    <>
      {hasUndeployed && <UndeployedNotice project={project} />}
      <DriftNotice text={drift?.settings} />
      {savedImage === undefined && <SourceCard project={project} />}
      {project.isEditable && (
        <div>
          {savedImage !== undefined && (
            <div class="card">
              <Field label={texts.image} error={isImageValid ? undefined : texts.badImage}>
                <input
                  {...plainTextInputProps}
                  value={typedImage ?? savedImage}
                  onInput={({ currentTarget }) => setTypedImage(currentTarget.value)}
                />
              </Field>
            </div>
          )}
          <RunSettings editor={editor} isImageApp={savedImage !== undefined}>
            {!editor.isDockerfileApp && (
              <SetInFiles project={project} cluster={cluster} scheduled={Object.keys(editor.before?.schedules ?? {})} />
            )}
          </RunSettings>
          <SaveBar
            {...saveBar}
            save={() => saveBar.save(newImage === undefined ? undefined : () => imageAppFiles(newImage))}
            unsavedCount={saveBar.unsavedCount + Number(newImage !== undefined)}
            isValid={isImageValid}
          />
        </div>
      )}
      {!project.isEditable && project.origin === "compose" && <RunningSettings project={project} cluster={cluster} />}
      {!project.isFork && id?.type === "compose" && <UpdatesCard project={project} app={id.name} nowMs={nowMs} />}
      {!project.isFork && <Forks project={project} nowMs={nowMs} />}
      {project.may.remove && <DeleteCard project={project} />}
    </>
  );
}

function SourceCard({ project }: { readonly project: ProjectDetails }) {
  const { name, sources, saved, may } = project;
  const { run, isBusy, failure } = useAction();
  const sync = async () => {
    const text = sources.map((one) => texts.syncText(one.name)).join("\n");
    const question = { title: texts.redeployTitle(name), text, confirmLabel: texts.redeploy };
    if (!(await confirmAction({ ...question, buttonStyle: "primary" }))) return;
    for (const one of sources) await sendSourceRequest("POST", [one.name, "sync"]);
  };
  const editLink = sources[0]
    ? may.changeSource && linkTo("sources", sources[0].name, "edit")
    : saved && project.linkTo("settings", "files");
  const actions = (
    <>
      {editLink && (
        <a class="button" href={editLink}>
          <Icon name="edit" />
          {saved ? texts.editFiles : texts.editSource}
        </a>
      )}
      {saved && (
        <a class="button" href={project.linkTo("settings", "redeploy")}>
          {texts.redeploy}
        </a>
      )}
      {sources[0] && may.sync && !sources.some(({ pausedBy }) => pausedBy) && (
        <button type="button" disabled={isBusy} onClick={() => run(sync)}>
          {texts.redeploy}
        </button>
      )}
    </>
  );
  return (
    <Card title={texts.source} actions={actions}>
      {sources.map((source) => (
        <div key={source.name}>
          <SourceLine source={source} />
          <StateNotice source={source} />
        </div>
      ))}
      {saved && <p>{texts.files(saved.files.map(({ path }) => path.slice(path.lastIndexOf("/") + 1)))}</p>}
      {!editLink && <EditElsewhere project={project} tab="settings" />}
      <Failure failure={failure} />
    </Card>
  );
}

function Forks({ project: { namespace, id, sources }, nowMs }: Pick<ProjectTabProps, "project" | "nowMs">) {
  // Forks need the same permission as backups.
  if (useBackups(30_000).value === undefined) return null;
  const forkLink = linkTo("fork", namespace, ...(id ? [id.name] : []));
  return <ForkCards namespace={namespace} app={id?.name} nowMs={nowMs} source={sources[0]} forkLink={forkLink} />;
}
