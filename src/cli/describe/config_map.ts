import { readObject } from "../../client/rest/object.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { eventLines } from "./events.ts";
import { annotationLines, keyValueLines } from "./lines.ts";
import type { DescribeTarget } from "./target.ts";

export async function describeConfigMap({ api, namespace, name, nowMs }: DescribeTarget): Promise<string[]> {
  const { metadata, data = {}, binaryData = {} } = await readObject(api, configMapKind, namespace, name);
  const size = (base64: string) => atob(base64).length;
  return [
    `Name:\t${metadata.name}`,
    `Namespace:\t${metadata.namespace ?? ""}`,
    ...keyValueLines("Labels", metadata.labels),
    ...annotationLines(metadata),
    "",
    "Data",
    "====",
    ...Object.keys(data)
      .sort()
      // Expand tabs in the value, so that they are not treated as column separators.
      .flatMap((key) => [`${key}:`, "----", ...(data[key] ?? "").replaceAll("\t", "        ").split("\n"), ""]),
    "",
    "BinaryData",
    "====",
    ...Object.keys(binaryData)
      .sort()
      .map((key) => `${key}: ${size(binaryData[key] ?? "")} bytes`),
    "",
    ...(await eventLines(api, { kind: "ConfigMap", namespace, name, uids: [metadata.uid] }, nowMs)),
  ];
}
