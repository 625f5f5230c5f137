/** Finds the variables that a new source takes over from the app that it replaces. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { parseEnvFile } from "../../compose/syntax/env_file.ts";
import { findProjectNamespace } from "../../load/project/project_namespace.ts";
import type { ReadResult } from "../../model/deploy_input.ts";
import { readRecord } from "../../model/record/store.ts";
import type { StoredFile } from "../../model/settings/definition.ts";
import { readSettings } from "../../model/settings/saved.ts";
import { readDefinition } from "../../model/settings/stored_definition.ts";

export interface NewSourceFiles {
  readonly read: ReadResult;
  readonly files: readonly StoredFile[];
}

export function dotEnvIn(files: readonly StoredFile[]): Record<string, string> {
  const { path = ".env", text = "" } = files.find((file) => /(^|\/)\.env$/.test(file.path)) ?? {};
  try {
    return parseEnvFile(text, path, {});
  } catch {
    return {};
  }
}

/**
 * Returns the values that the app runs with, unless the repository's .env has the same. Editors of the namespace can
 * change these values, so none is taken that could select what is built or which of the repository's files are read.
 */
export async function savedVariables(
  api: RestClient,
  source: { readonly name: string; readonly namespace: string | undefined },
  { read, files }: NewSourceFiles,
): Promise<Record<string, string>> {
  if (read.type !== "compose") return {};
  // The project's name is unknown if the files require one of the variables.
  const name =
    read.project ?? files.flatMap(({ text = "" }) => /^name:\s*["']?([\w-]+)/m.exec(text)?.[1] ?? [])[0] ?? source.name;
  const id = { type: "compose", name, namespace: source.namespace ?? (await findProjectNamespace(api, name)) } as const;
  if ((await readRecord(api, id))?.owner.type !== "user") return {};
  const settings = await readSettings(api, id);
  const definition = await readDefinition(api, id);
  const inRepository = dotEnvIn(files);
  const isUsed = (variable: string) =>
    read.readsDotEnv || read.problem || read.variables.some((one) => one.name === variable);
  const fromFiles = Object.entries({ ...dotEnvIn(definition?.files ?? []), ...definition?.environment }).filter(
    ([variable, value]) => isUsed(variable) && inRepository[variable] !== value,
  );
  const values = { ...Object.fromEntries(fromFiles), ...definition?.settings.variables, ...settings?.variables };
  return Object.fromEntries(Object.entries(values).filter(([variable]) => !maySelectFiles(read, variable)));
}

export const maySelectFiles = (read: ReadResult, variable: string): boolean =>
  /^(COMPOSE_|HOME$|PWD$)/.test(variable) || read.variables.some((one) => one.name === variable && one.selectsFiles);
