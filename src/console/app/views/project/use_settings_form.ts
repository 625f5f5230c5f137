import type { AppEdit } from "../../model/deploy/app_edit.ts";
import { editedEntries, type SettingsForm, settingsFormOf } from "../../model/deploy/settings_form.ts";
import { type Editor, refusalOf, servicesOf, useRowProblem, useSettingEdits } from "../app_settings/editor.ts";
import { strings } from "./strings.ts";
import { useEdit } from "./use_edit.tsx";
import type { ProjectDetails } from "./use_project.ts";

const isDockerfileAppOf = ({ editedSource, saved }: ProjectDetails): boolean =>
  editedSource?.isDockerfileApp ??
  saved?.files.every(
    ({ path, text = "" }) => !(/\.ya?ml$/.test(path) && /^\W*(services|include|apiVersion)\b/m.test(text)),
  ) ??
  false;

/** A fork has the original's settings, and leaves some of them out. */
function settingsInForce({ inForce, isFork }: ProjectDetails, saved: SettingsForm): SettingsForm {
  const leftOut = { schedules: undefined, failover: undefined, syncWrites: undefined };
  return settingsFormOf({ ...(inForce?.settings ?? saved), ...(isFork && leftOut) });
}

/** Whether the Domains tab has the setting. The Settings tab has the others. */
export const isDomainSetting = (name: string): boolean =>
  ["domains", "redirects", "passwords", "allowFrom", "tls", "httpsRedirect", "requestLog", "probe"].includes(name);

/**
 * The app's settings as a form, with its preview. A setting that the user has not edited follows the newest release.
 * `onDiscard` clears the tab's other fields.
 */
export function useSettingsForm(project: ProjectDetails, nowMs: number, onDiscard?: () => void) {
  const before = settingsFormOf(project.editedSource?.spec ?? project.saved ?? {});
  const edits = useSettingEdits(before);
  const after = edits.values;
  const { problem, locate, clear } = useRowProblem(after);
  const discard = () => {
    edits.discard();
    onDiscard?.();
  };
  const { planOf, showPreview, drift, review, action } = useEdit(project, nowMs, discard);
  const isDockerfileApp = isDockerfileAppOf(project);
  const inForce = settingsInForce(project, before);
  const editor: Editor = {
    before,
    inForce,
    values: after,
    problem,
    isDockerfileApp,
    services: servicesOf(project.apps),
    onChange: edits.onChange,
  };
  const save = async (files?: AppEdit["files"]) => {
    const editWith = (settings: SettingsForm) => ({ settings: { before, after: settingsFormOf(settings) }, files });
    clear();
    await showPreview(editWith(after)).catch(async (error: unknown) => {
      const preview = (settings: SettingsForm) => planOf(editWith(settings)).then(() => undefined);
      throw new Error(await locate({ before, after, isDockerfileApp }, refusalOf(error), preview));
    });
  };
  const unsavedCount = editedEntries(before, after).length;
  const undeployed = editedEntries(inForce, before).map(([name]) => name);
  return {
    editor,
    undeployed,
    drift,
    review,
    saveBar: { action, discard, save, unsavedCount, saveLabel: strings.preview },
  };
}
