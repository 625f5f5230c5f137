import { readObject } from "../../client/rest/object.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { annotationLines, keyValueLines } from "./lines.ts";
import type { DescribeTarget } from "./target.ts";

/** Describes a Secret. Shows the size of each value, never its contents. */
export async function describeSecret({ api, namespace, name }: DescribeTarget): Promise<string[]> {
  const { metadata, type, data = {} } = await readObject(api, secretKind, namespace, name);
  return [
    `Name:\t${metadata.name}`,
    `Namespace:\t${metadata.namespace ?? ""}`,
    ...keyValueLines("Labels", metadata.labels),
    ...annotationLines(metadata),
    "",
    `Type:\t${type ?? ""}`,
    "",
    "Data",
    "====",
    ...Object.keys(data)
      .sort()
      .map((key) => `${key}:\t${atob(data[key] ?? "").length} bytes`),
  ];
}
