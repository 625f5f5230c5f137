import { lastAppliedAnnotation } from "../../apps/model/patch/last_applied.ts";
import type { AnyMeta } from "../../client/rest/object.ts";

/** Formats a time as kubectl does, in RFC 1123 with a numeric zone: "Mon, 23 Nov 2026 22:05:00 +0000". */
export function formatRfc1123(timestamp: string | undefined): string {
  if (timestamp === undefined || timestamp === "") return "";
  const time = Date.parse(timestamp);
  return Number.isNaN(time) ? timestamp : new Date(time).toUTCString().replace("GMT", "+0000");
}

/** Formats a map such as labels with one `key=value` per line. The first line has the title. */
export function keyValueLines(
  title: string,
  pairs: Readonly<Record<string, string>> | null | undefined,
  { indent = "" } = {},
): string[] {
  const keys = Object.keys(pairs ?? {}).sort();
  if (keys.length === 0) return [`${indent}${title}:\t<none>`];
  return keys.map((key, index) => `${index === 0 ? `${indent}${title}:` : ""}\t${key}=${pairs?.[key]}`);
}

/** The maximum width of an annotation line. A longer value is printed below its key, and truncated. */
const annotationWidth = 140;

/** Formats annotations. Like kubectl, it omits the last-applied-configuration annotation. */
export function annotationLines(metadata: AnyMeta, indent = ""): string[] {
  const annotations = metadata.annotations ?? {};
  const keys = Object.keys(annotations)
    .filter((key) => key !== lastAppliedAnnotation)
    .sort();
  if (keys.length === 0) return [`${indent}Annotations:\t<none>`];
  return keys.flatMap((key, index) => {
    const head = `${index === 0 ? `${indent}Annotations:` : ""}\t`;
    const value = String(annotations[key]).replace(/\n$/, "");
    if (!value.includes("\n") && key.length + value.length + 2 <= annotationWidth) return [`${head}${key}: ${value}`];
    const truncate = (line: string) =>
      line.length > annotationWidth - 2 ? `${line.slice(0, annotationWidth - 2)}...` : line;
    return [`${head}${key}:`, ...value.split("\n").map((line) => `\t  ${truncate(line)}`)];
  });
}

export function controlledByLines(metadata: {
  readonly ownerReferences?:
    | readonly { readonly kind: string; readonly name: string; readonly controller?: boolean | undefined }[]
    | undefined;
}): string[] {
  const owner = metadata.ownerReferences?.find(({ controller }) => controller === true);
  return owner === undefined ? [] : [`Controlled By:\t${owner.kind}/${owner.name}`];
}

/** The table of a Deployment's or a ReplicaSet's conditions. Empty if it has none. */
export function conditionReasonLines(
  conditions:
    | readonly { readonly type: string; readonly status: string; readonly reason?: string | undefined }[]
    | undefined,
): string[] {
  if (!conditions?.length) return [];
  const rows = conditions.map(({ type, status, reason }) => `  ${type} \t${status}\t${reason ?? ""}`);
  return ["Conditions:", "  Type\tStatus\tReason", "  ----\t------\t------", ...rows];
}
