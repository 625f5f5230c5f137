/** Tells whether a namespace is a fork. */
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject, readAnyList } from "../../../client/rest/object.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { type Fork, forkOf } from "../../../wherry_api/storage/fork.ts";
import { ignoreForbiddenOrNotFound } from "./store.ts";

/** Returns undefined if the namespace is not a fork, or if the caller may not read it. */
export const findFork = async (api: RestClient, namespace: string): Promise<Fork | undefined> =>
  forkOf(await findObject(api, resourcePath(namespaceKind, undefined, namespace)).catch(ignoreForbiddenOrNotFound));

/** Returns those of the namespaces that `findFork` would find. Several are read in one list, if the caller may. */
export async function forksAmong(api: RestClient, namespaces: readonly string[]): Promise<string[]> {
  const list =
    namespaces.length > 1
      ? await readAnyList(api, namespaceKind, undefined, {}).catch(ignoreForbiddenOrNotFound)
      : undefined;
  const listed = new Map(list?.items.map((one) => [one.metadata?.name, one]));
  const forks = await Promise.all(namespaces.map((name) => (list ? forkOf(listed.get(name)) : findFork(api, name))));
  return namespaces.filter((_, at) => forks[at] !== undefined);
}
