/** Reads a pod's log with its secrets masked, for output that is shown or stored outside the pod. */
import { stripVTControlCharacters } from "node:util";
import { query, type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, readAnyList } from "../../../client/rest/object.ts";
import { readLines } from "../../../client/rest/watch.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { SecretMasker } from "../../../lib/secret_masker.ts";
import { referencesObject } from "../../model/objects/usage.ts";
import { decodedDataOf } from "../../model/record/variables.ts";
import { releaseLabel } from "../../model/releases/content.ts";
import { parseSettingsSecret } from "../../model/settings/saved.ts";

const maxLineLength = 1000;
const limitBytes = 2_000_000;

export interface LogOptions {
  readonly container: string;
  readonly tailLines?: number;
  readonly previous?: "true" | undefined;
  readonly follow?: "true";
  /** Further values to mask. */
  readonly variables?: Readonly<Record<string, string>>;
}

/** Throws if the log or the Secrets cannot be read. */
export async function* maskedLog(
  api: RestClient,
  pod: AnyObject,
  { variables = {}, ...parameters }: LogOptions,
  signal: AbortSignal,
): AsyncGenerator<string> {
  const mask = await logMaskOf(api, pod, variables);
  const path = `${resourcePath(podKind, pod.metadata?.namespace, pod.metadata?.name ?? "")}/log`;
  const stream = await api.stream({ method: "GET", path, query: query({ ...parameters, limitBytes }) }, signal);
  for await (const line of readLines(stream)) yield mask(line);
}

/** Returns the function that makes a line of the pod's output safe to show. */
export async function logMaskOf(api: RestClient, pod: AnyObject, variables: Readonly<Record<string, string>>) {
  const masker = SecretMasker.forLogs([...Object.values(variables), ...(await secretValuesOf(api, pod))]);
  return (line: string) =>
    masker
      .mask(stripVTControlCharacters(line))
      .replace(/\p{Cc}/gu, " ")
      .slice(0, maxLineLength);
}

/** A saved variable, or the password in a URL, may be only a part of a Secret's value, and be printed alone. */
async function secretValuesOf(api: RestClient, pod: AnyObject): Promise<string[]> {
  const { items } = await readAnyList(api, secretKind, pod.metadata?.namespace, { labelSelector: `!${releaseLabel}` });
  const values = items.flatMap((secret) =>
    referencesObject(pod, secret)
      ? [...decodedDataOf(secret).values()]
      : Object.values(parseSettingsSecret(secret)?.variables ?? {}),
  );
  return [...values, ...values.flatMap((value) => /:\/\/[^\s:/@]*:([^\s/@]+)@/.exec(value)?.[1] ?? [])];
}
