/** What the lists and controls of an app's settings share, on every page that has them. */

import { useState } from "preact/hooks";
import { hasContinuousBackupMark } from "../../../../wherry_api/deploy/databases.ts";
import { describeLive } from "../../../../wherry_api/deploy/service_description.ts";
import { ApiFailure } from "../../api.ts";
import type { App } from "../../model/apps.ts";
import { findRowProblem, type RefusedEdit, type RowProblem } from "../../model/deploy/row_problem.ts";
import {
  type Entry,
  type SettingsForm,
  settingsFormOf,
  valueAt,
  withSettingEdits,
} from "../../model/deploy/settings_form.ts";
import { strings } from "./strings.ts";

export interface Service {
  readonly name: string;
  /** Undefined unless the service is deployed. */
  readonly copies?: number | undefined;
  readonly isOneShot?: boolean;
  /** Undefined unless the service is a deployed PostgreSQL. */
  readonly hasContinuousBackup?: boolean | undefined;
}

export interface Editor {
  readonly values: SettingsForm;
  /** If set, the rows that differ from it are marked. */
  readonly before?: SettingsForm | undefined;
  /** What runs. If set, the entries in which `before` differs from it are marked as not deployed. */
  readonly inForce?: SettingsForm | undefined;
  readonly onChange: (change: SettingsForm) => void;
  /** Empty if they are not known, for example because the files cannot be read. */
  readonly services: readonly Service[];
  readonly isDockerfileApp: boolean;
  readonly problem: RowProblem | undefined;
}

export interface EditorProps {
  readonly editor: Editor;
}

/** The services of a deployed app. Those that share a network are containers of one workload. */
export const servicesOf = (apps: readonly App[]): Service[] =>
  apps
    .filter(({ kind }) => kind !== "CronJob")
    .flatMap(({ kind, metadata, replicas, template, pods }) =>
      template.containers.map((container) => ({
        name: container.name,
        copies: replicas,
        isOneShot: kind === "Job",
        ...(kind === "Deployment" &&
          describeLive({ metadata }, container, pods).engine === "postgres" && {
            hasContinuousBackup: hasContinuousBackupMark({ metadata }),
          }),
      })),
    );

export const isUndeployed = ({ before = {}, inForce }: Editor, ...entries: readonly Entry[]) =>
  inForce !== undefined && entries.some((entry) => valueAt(before, entry) !== valueAt(inForce, entry));

export const problemAt = ({ problem }: Pick<Editor, "problem">, ...entries: readonly Entry[]) =>
  entries.some((entry) => entry.join() === problem?.entry.join()) ? problem?.text : undefined;

/** Holds the user's edits of `saved`. A row that is not edited follows `saved` when that changes. */
export function useSettingEdits(saved: SettingsForm) {
  const [edit, setEdit] = useState<readonly [before: SettingsForm, after: SettingsForm]>();
  const values = edit ? withSettingEdits(saved, ...edit) : settingsFormOf(saved);
  return {
    values,
    onChange: (change: SettingsForm) => setEdit([saved, { ...values, ...change }]),
    discard: () => setEdit(undefined),
  };
}

/** The problem is shown until its row is edited. */
export function useRowProblem(values: SettingsForm) {
  const [found, setFound] = useState<RowProblem & { readonly value: unknown }>();
  /** Returns the message for the form as a whole. `preview` throws or returns the problem of other settings. */
  const locate = async (
    edit: RefusedEdit,
    message: string,
    preview: (settings: SettingsForm) => Promise<string | undefined>,
  ) => {
    const problem = await findRowProblem(edit, message, (settings) => preview(settings).catch(refusalOf));
    setFound(problem && { ...problem, value: valueAt(edit.after, problem.entry) });
    return problem ? strings.seeRow : message;
  };
  const problem = found && found.value === valueAt(values, found.entry) ? found : undefined;
  return { problem, locate, clear: () => setFound(undefined) };
}

/** Returns the message of a refusal. Any other failure says nothing about the settings, and is thrown again. */
export function refusalOf(error: unknown): string {
  if (error instanceof ApiFailure && [400, 409, 422].includes(error.status)) return error.message;
  throw error;
}
