import { readObject } from "../../client/rest/object.ts";
import { serviceAccountKind } from "../../kinds/core/service_account.ts";
import { eventLines } from "./events.ts";
import { annotationLines, keyValueLines } from "./lines.ts";
import type { DescribeTarget } from "./target.ts";

export async function describeServiceAccount({ api, namespace, name, nowMs }: DescribeTarget): Promise<string[]> {
  const { metadata, imagePullSecrets = [] } = await readObject(api, serviceAccountKind, namespace, name);
  const pullSecrets = imagePullSecrets.length > 0 ? imagePullSecrets.map(({ name = "" }) => name) : ["<none>"];
  return [
    `Name:\t${metadata.name}`,
    `Namespace:\t${metadata.namespace ?? ""}`,
    ...keyValueLines("Labels", metadata.labels),
    ...annotationLines(metadata),
    ...pullSecrets.map((secret, at) => `${at === 0 ? "Image pull secrets:" : ""}\t${secret}`),
    ...(await eventLines(api, { kind: "ServiceAccount", namespace, name, uids: [metadata.uid] }, nowMs)),
  ];
}
