/** Reads the checks of domains and ports. The caller needs only the right to view the namespace. */

import { z } from "zod";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { RefusedConnections, refusedConnectionsPath } from "../../wherry_api/access/connections.ts";
import { DomainCheckSchema, PortCheckSchema } from "../../wherry_api/networking/check_schemas.ts";
import {
  type DomainCheck,
  domainChecksPath,
  type PortCheck,
  portChecksPath,
} from "../../wherry_api/networking/checks.ts";
import { PathAnswersReport, type PathName, pathAnswersPath } from "../../wherry_api/networking/path_answers.ts";
import { query, type RestClient } from "./api_connection.ts";

export interface CheckOptions {
  /** If true, results are at most a second old. Otherwise they may be a minute old, and the app may get no request. */
  readonly isFresh?: boolean;
  /** If true, the apps get no request, so a domain's check shows only whether it is served. */
  readonly skipsApps?: boolean;
  /** Sends this pod the requests of its Services' routes, or else of its app's, even if it is not ready. */
  readonly pod?: string;
  /** If true, the checks of ports include a "nodeLost" for each pod whose node does not respond. */
  readonly namesLostPods?: boolean;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Returns a check for each host and backend of the namespace's Ingresses and Gateway routes. A route that was written a
 * moment ago may be missing, or have its previous result.
 */
export function readDomainChecks(
  api: RestClient,
  namespace: string | undefined,
  options: CheckOptions = {},
): Promise<DomainCheck[]> {
  const { pod, isFresh = pod !== undefined } = options;
  return readChecks(api, domainChecksPath, DomainCheckSchema, namespace, { ...options, isFresh });
}

/** Returns the checks of the running pods' ports. A port that cannot be checked is left out. */
export function readPortChecks(
  api: RestClient,
  namespace: string | undefined,
  options: CheckOptions = {},
): Promise<PortCheck[]> {
  return readChecks(api, portChecksPath, PortCheckSchema, namespace, options);
}

/** Reads one path, or those that have mostly failed since a time. The report is incomplete if the server has none. */
export async function readPathAnswers(
  api: RestClient,
  namespace: string,
  selection: PathName | { readonly failingSinceMs: number },
): Promise<PathAnswersReport> {
  const response = await api
    .json({ method: "GET", path: pathAnswersPath, query: query({ namespace, ...selection }) })
    .catch((error: unknown) => (error instanceof StatusError ? undefined : Promise.reject(error)));
  return PathAnswersReport.safeParse(response).data ?? { items: [], isComplete: false };
}

/** Returns none if the user may not list the pods. */
export async function readRefusedConnections(api: RestClient, namespace?: string): Promise<RefusedConnections> {
  const response = await api
    .json({ method: "GET", path: refusedConnectionsPath, query: query({ namespace }) })
    .catch((error: unknown) => (error instanceof StatusError ? undefined : Promise.reject(error)));
  return RefusedConnections.safeParse(response).data ?? { items: [], unasked: [] };
}

/** Returns no checks if the server cannot check now, and omits those of a later format. */
async function readChecks<T>(
  api: RestClient,
  path: string,
  schema: z.ZodType<T>,
  namespace: string | undefined,
  { isFresh, skipsApps, pod, namesLostPods, signal }: CheckOptions,
): Promise<T[]> {
  const response = await api
    .json(
      {
        method: "GET",
        path,
        query: query({
          namespace,
          pod,
          lostPods: namesLostPods,
          fresh: isFresh || undefined,
          skipApps: skipsApps || undefined,
        }),
      },
      signal,
    )
    .catch((error: unknown) => {
      // A candidate must not pass for lack of a check.
      if (error instanceof StatusError && pod === undefined) return undefined;
      throw error;
    });
  const items = z.object({ items: z.array(z.unknown()) }).safeParse(response).data?.items ?? [];
  return items.flatMap((item) => schema.safeParse(item).data ?? []);
}
