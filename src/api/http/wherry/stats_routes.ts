import { z } from "zod";
import { badRequest } from "../../../kinds/meta/status_error.ts";
import { parseTimeSeriesQuery } from "../../../wherry_api/metrics/forecast.ts";
import { authorize } from "../../authorization.ts";
import type { Identity } from "../../core.ts";
import type { HttpOptions } from "../options.ts";
import { jsonResponse, pathNotFound } from "../respond.ts";

/**
 * Serves data for predicting problems, such as certificate expiry. Requires the permission to list nodes. A certificate
 * in a Secret is included only if the user can list Secrets in that namespace.
 */
export async function serveForecast({ stats, authorizer }: HttpOptions, identity: Identity): Promise<Response> {
  if (stats === undefined) return pathNotFound();
  const listAttributes = { identity, verb: "list", group: "" };
  authorize(authorizer, { ...listAttributes, resource: "nodes" });
  const canListSecrets = (namespace: string) =>
    authorizer.decide({ ...listAttributes, resource: "secrets", namespace }).allowed;
  return jsonResponse(200, await stats.forecast(canListSecrets));
}

/**
 * Lists the "closed routes": Ingresses that respond with 503 because their access control cannot be enforced. As with
 * `wherry doctor`, the user must be allowed to read every object from which the list is computed.
 */
export async function serveClosedRoutes(
  { stats, authorizer }: HttpOptions,
  identity: Identity,
  url: URL,
): Promise<Response> {
  if (stats === undefined) return pathNotFound();
  const namespace = url.searchParams.get("namespace") || undefined;
  return jsonResponse(200, {
    items: await stats.closedRoutes((attributes) => authorize(authorizer, { identity, ...attributes }), namespace),
  });
}

/** Serves a namespace's recent statistics as a time series. Requires the permission to list the namespace's pods. */
export async function serveTimeSeries(
  { stats, authorizer }: HttpOptions,
  identity: Identity,
  url: URL,
): Promise<Response> {
  if (stats === undefined) return pathNotFound();
  const query = parseTimeSeriesQuery(url.searchParams);
  if (query === undefined)
    throw badRequest(
      `Invalid query ${JSON.stringify(url.search)}: the parameters are namespace, minutes (1 to 1440) and steps (1 to 1440)`,
    );
  authorize(authorizer, { identity, verb: "list", group: "", resource: "pods", namespace: query.namespace });
  return jsonResponse(200, await stats.timeSeries(query));
}

const time = z.coerce.number().int().min(0).max(1e13);
const AppSeriesParameters = z
  .object({
    namespace: z.string().min(1),
    app: z
      .string()
      .regex(/[a-z0-9]/i)
      .optional(),
    names: z
      .string()
      .transform((text) => text.split(","))
      .optional(),
    fromMs: time,
    toMs: time,
    stepMinutes: z.coerce.number().int().min(1).max(1e6).optional(),
  })
  .refine(({ fromMs, toMs }) => fromMs < toMs);

/** Serves an app's requests and usage over time. Requires the permission to list the namespace's pods. */
export async function serveAppSeries(
  { stats, authorizer }: HttpOptions,
  identity: Identity,
  url: URL,
): Promise<Response> {
  if (stats === undefined) return pathNotFound();
  const query = AppSeriesParameters.safeParse(Object.fromEntries(url.searchParams)).data;
  if (query === undefined)
    throw badRequest(
      `Invalid query ${JSON.stringify(url.search)}: give namespace, fromMs and a later toMs, and optionally app, names and stepMinutes`,
    );
  authorize(authorizer, { identity, verb: "list", group: "", resource: "pods", namespace: query.namespace });
  return jsonResponse(200, await stats.appSeries(query));
}
