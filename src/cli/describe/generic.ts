import { resourcePath } from "../../client/rest/api_connection.ts";
import { anyObject } from "../../client/rest/object.ts";
import { isRecord } from "../../lib/record.ts";
import { eventLines } from "./events.ts";
import { annotationLines, keyValueLines } from "./lines.ts";
import type { DescribeTarget } from "./target.ts";

/** Describes any kind: its metadata, then every field under a title derived from the field's name. */
export async function describeGeneric({ api, kind, namespace, name, nowMs }: DescribeTarget): Promise<string[]> {
  const object = anyObject(await api.json({ method: "GET", path: resourcePath(kind, namespace, name) }));
  const { metadata = {}, ...otherFields } = object;
  const { name: _, namespace: __, labels, annotations, managedFields: ___, ...otherMetadata } = metadata;
  const lines = [
    `Name:\t${metadata.name ?? ""}`,
    `Namespace:\t${metadata.namespace ?? ""}`,
    ...keyValueLines("Labels", labels),
    ...annotationLines({ annotations }),
    ...fieldLines({ ...otherFields, metadata: otherMetadata }, ""),
  ];
  const involvedObject = { kind: kind.kind, namespace: metadata.namespace, name, uids: [metadata.uid ?? ""] };
  return [...lines, ...(await eventLines(api, involvedObject, nowMs))];
}

function fieldLines(fields: Readonly<Record<string, unknown>>, indent: string): string[] {
  return Object.keys(fields)
    .sort()
    .flatMap((key) => valueLines(titleOf(key), fields[key], indent));
}

function valueLines(title: string, value: unknown, indent: string): string[] {
  if (isRecord(value)) return [`${indent}${title}:`, ...fieldLines(value, `${indent}  `)];
  if (!Array.isArray(value)) return [`${indent}${title}:\t${value ?? "<nil>"}`];
  const items: unknown[] = value;
  return [
    `${indent}${title}:`,
    ...items.flatMap((item) => (isRecord(item) ? fieldLines(item, `${indent}  `) : [`${indent}  ${item}`])),
  ];
}

/** Converts a field name to a title: "creationTimestamp" to "Creation Timestamp", and "uid" to "UID". */
function titleOf(key: string): string {
  const words = key.replace(/([a-z0-9])([A-Z])/g, "$1 $2");
  const title = words.charAt(0).toUpperCase() + words.slice(1);
  return title.replace(/\b(Api|Uid|Url)\b/g, (word) => word.toUpperCase());
}
