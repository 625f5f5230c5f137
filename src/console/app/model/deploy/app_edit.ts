/** An edit on an app's page, and the requests that deploy it. Only what the user has changed is sent. Pure. */
import type { DeployRequest } from "../../../../apps/deploy/protocol/protocol.ts";
import type { SourceChange } from "../../../../apps/sources/definition/source.ts";
import { changedFieldsOf, emptyForm } from "../source_form.ts";
import { formOf, requestOf } from "./file_form.ts";
import { type SettingsForm, withSettingEdits } from "./settings_form.ts";

export interface AppEdit {
  readonly settings?: { readonly before: SettingsForm; readonly after: SettingsForm };
  /** Null removes a variable. */
  readonly variables?: Readonly<Record<string, string | null>>;
  /** Only for saved files. */
  readonly files?: ((latest: DeployRequest) => Pick<DeployRequest, "files" | "paths">) | undefined;
}

export function editedRequest(latest: DeployRequest, { settings, variables, files }: AppEdit): DeployRequest {
  const edited =
    settings && requestOf({ ...formOf(latest), ...withSettingEdits(latest, settings.before, settings.after) });
  const entries = Object.entries({ ...latest.variables, ...variables });
  return {
    ...(edited ?? latest),
    ...files?.(latest),
    variables: Object.fromEntries(entries.flatMap(([name, value]) => (value === null ? [] : [[name, value]]))),
  };
}

export function sourceChangeOf({ settings, variables }: AppEdit): SourceChange {
  return {
    ...(settings && changedFieldsOf({ ...emptyForm, ...settings.after }, { ...emptyForm, ...settings.before })),
    ...(variables && { variables }),
  };
}
