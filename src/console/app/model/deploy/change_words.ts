/** Describes the changes of a preview or a release in an owner's words. The functions here are pure. */
import type { Release } from "../../../../apps/deploy/releases/release.ts";
import type { DiffLine } from "../../../../lib/line_diff.ts";

export interface SettingChange {
  readonly action: "create" | "change" | "delete";
  readonly text: string;
}

/** Lines such as "Variable: NAME=***" differ only in what is masked, so a removed and an added one are one change. */
export function settingChangesOf(lines: readonly DiffLine[]): SettingChange[] {
  const changed = lines.filter(({ sign }) => sign !== " ");
  return [...Map.groupBy(changed, ({ text }) => text.replace(/[=:]\*\*\*$/, ""))].map(([text, same]) => {
    const [isAdded, isRemoved] = ["+", "-"].map((sign) => same.some((line) => line.sign === sign));
    return { action: isAdded && isRemoved ? "change" : isAdded ? "create" : "delete", text };
  });
}

/** Names the variables, images, scales and domains that a release has changed. A first release has changed none. */
export function changedPartsOf({ changes }: Pick<Release, "changes">): string[] {
  const isUpdate = changes.some(({ action }) => action !== "create");
  const parts = changes.flatMap(({ object, fields }) => {
    const [kind, name] = object.split("/");
    if (kind === "Ingress") return isUpdate ? "domains" : [];
    return fields.flatMap((field) => {
      // Every reference names a new Secret if one variable is added or removed.
      if (field.endsWith(".secretKeyRef.name")) return [];
      if (field.endsWith("].image")) return `the image of ${name}`;
      return field === "spec.replicas" ? `the scale of ${name}` : (/\.env\[(.+?)\]/.exec(field)?.[1] ?? []);
    });
  });
  return [...new Set(parts)];
}
