/** Names the running values that a deploy would replace. Pure. */
import type { Change, ReplacedValues } from "../plan/facts/preview_types.ts";

export function replacedValuesOf(changes: readonly Change[]): ReplacedValues {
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
