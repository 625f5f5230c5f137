/** Tells whether a namespace is a fork. */
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { type Fork, forkOf } from "../../../wherry_api/storage/fork.ts";
import { ignoreForbiddenOrNotFound } from "./store.ts";

/** Returns undefined if the namespace is not a fork, or if the caller may not read it. */
export const findFork = async (api: RestClient, namespace: string): Promise<Fork | undefined> =>
  forkOf(await findObject(api, resourcePath(namespaceKind, undefined, namespace)).catch(ignoreForbiddenOrNotFound));
