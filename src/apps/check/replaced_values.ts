/** Names the running values that a deploy would replace. Pure. */
import { objectName } from "../compose/project/names.ts";
import type { AppDefinition } from "../model/settings/definition.ts";
import { fileVariablesOf } from "../model/settings/file_variables.ts";
import type { Change, Drift } from "../plan/facts/preview_types.ts";

const noticeOf = (names: readonly string[]) =>
  names.length === 0
    ? undefined
    : `${names.join(", ")}. This tab shows the saved values, which the next deploy restores.`;

/** `changes` are those of the unedited files of a complete release. */
export function driftOf(changes: readonly Change[]): Drift {
  const { variables, settings } = replacedValuesOf(changes);
  return { variables: noticeOf(variables), settings: noticeOf(settings) };
}

/** Returns the keys of the values that the files set themselves, and that the live workloads do not have. */
export function undeployedFileVariables(changes: readonly Change[], saved: AppDefinition): string[] {
  const paths = changes.flatMap(({ fields }) => fields.map(({ path }) => path));
  return fileVariablesOf(saved).flatMap(({ key, service, name }) =>
    paths.some((path) => path.includes(`[${objectName(service)}].env[${name}]`)) ? key : [],
  );
}

/** Each entry is a text such as "GREETING of web". */
export function replacedValuesOf(changes: readonly Change[]): Record<"variables" | "settings", readonly string[]> {
  const namesOf = (pattern: RegExp) => {
    const names = changes.flatMap(({ action, fields, object }) =>
      fields.flatMap(({ path, before }) => {
        const name = pattern.exec(path)?.[1];
        const isStop = name === "replicas" && before === "0";
        if (name === undefined || action === "create" || isStop) return [];
        return `${name} of ${object.name}${name === "image" ? ` (${before} runs)` : ""}`;
      }),
    );
    return [...new Set(names)];
  };
  return {
    variables: namesOf(/\.env\[(.+?)]/),
    settings: namesOf(/(?:]|^spec)\.(image|command|args|resources|replicas)\b/),
  };
}
