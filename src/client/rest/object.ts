import type { AnyKind, Kind, KubeObject, Observed } from "../../kinds/kind.ts";
import { ignoreNotFound } from "../../kinds/meta/status_error.ts";
import { isRecord } from "../../lib/record.ts";
import { type ApiRequest, query, type RestClient, resourcePath } from "./api_connection.ts";

/** An object of any kind as JSON, from a file or from the server. */
export interface AnyObject {
  readonly apiVersion?: string;
  readonly kind?: string;
  readonly metadata?: AnyMeta;
  readonly [field: string]: unknown;
}

export interface AnyMeta {
  readonly name?: string | undefined;
  readonly generateName?: string | undefined;
  readonly namespace?: string | undefined;
  readonly uid?: string | undefined;
  readonly resourceVersion?: string | undefined;
  readonly creationTimestamp?: string | undefined;
  readonly labels?: Readonly<Record<string, string>> | null | undefined;
  readonly annotations?: Readonly<Record<string, string>> | null | undefined;
  readonly [field: string]: unknown;
}

/**
 * Casts a response to AnyObject. Safe cast: the server always responds with a JSON object that has standard Kubernetes
 * metadata.
 */
export function anyObject(response: unknown): AnyObject {
  return response as AnyObject;
}

export function listItems(list: unknown): readonly AnyObject[] {
  const items = anyObject(list).items;
  return Array.isArray(items) ? items.map(anyObject) : [];
}

/** Gets an object. Resolves to undefined if it does not exist. */
export function findObject(api: RestClient, path: string, signal?: AbortSignal): Promise<AnyObject | undefined> {
  return api.json({ method: "GET", path }, signal).then(anyObject, ignoreNotFound);
}

/** Gets a typed object. */
export async function readObject<T extends KubeObject>(
  api: RestClient,
  kind: Kind<T>,
  namespace: string | undefined,
  name: string,
): Promise<Observed<T>> {
  const response = await api.json({ method: "GET", path: resourcePath(kind, namespace, name) });
  // Safe cast: the object at this path was validated against the kind's schema.
  return response as Observed<T>;
}

export async function readList<T extends KubeObject>(
  api: RestClient,
  kind: Kind<T>,
  namespace: string | undefined,
  select: { readonly labelSelector?: string | undefined; readonly fieldSelector?: string | undefined } = {},
): Promise<readonly Observed<T>[]> {
  const { items } = await readItems(api, { method: "GET", path: resourcePath(kind, namespace), query: query(select) });
  // Safe cast: the list's items are objects of this kind, and lack only apiVersion and kind.
  return items.map((item) => ({ ...item, apiVersion: kind.apiVersion, kind: kind.kind }) as unknown as Observed<T>);
}

/** Fetches all pages of a list. */
async function readItems(
  api: RestClient,
  request: ApiRequest,
  signal?: AbortSignal,
): Promise<{ readonly items: readonly AnyObject[]; readonly resourceVersion: string }> {
  const items: AnyObject[] = [];
  let continueToken: string | undefined;
  let resourceVersion = "";
  do {
    const page = query({ limit: 500, continue: continueToken });
    const list = anyObject(await api.json({ ...request, query: [...(request.query ?? []), ...page] }, signal));
    items.push(...listItems(list));
    resourceVersion = list.metadata?.resourceVersion ?? "";
    continueToken = typeof list.metadata?.continue === "string" ? list.metadata.continue : "";
  } while (continueToken !== "");
  return { items, resourceVersion };
}

export async function readAnyList(
  api: RestClient,
  kind: AnyKind,
  namespace: string | undefined,
  select: { readonly labelSelector?: string | undefined; readonly fieldSelector?: string | undefined },
  signal?: AbortSignal,
): Promise<{ readonly items: readonly AnyObject[]; readonly resourceVersion: string }> {
  const request = { method: "GET", path: resourcePath(kind, namespace), query: query(select) } as const;
  const { items, resourceVersion } = await readItems(api, request, signal);
  return { items: items.map((item) => ({ ...item, apiVersion: kind.apiVersion, kind: kind.kind })), resourceVersion };
}

/** Formats a name as "pod/nginx" or "deployment.apps/nginx". */
export function kindSlashName(kind: Pick<AnyKind, "singular" | "group">, name: string): string {
  return `${kind.group === "" ? kind.singular : `${kind.singular}.${kind.group}`}/${name}`;
}

/** Formats a name as `pod "nginx"` or `deployment.apps "nginx"`. */
export function quotedName(kind: Pick<AnyKind, "singular" | "group">, name: string): string {
  return `${kind.group === "" ? kind.singular : `${kind.singular}.${kind.group}`} "${name}"`;
}

/** Removes managedFields, which are shown only on request. */
export function withoutManagedFields(object: AnyObject): AnyObject {
  if (!isRecord(object.metadata) || object.metadata.managedFields === undefined) return object;
  const { managedFields: _, ...metadata } = object.metadata;
  return { ...object, metadata };
}
