/** Collects the evidence of whether an app is reachable: events, TLS Secrets and the checks of domains and ports. */

import { query, type RestClient, resourcePath } from "../../client/rest/api_connection.ts";
import { type CheckOptions, readDomainChecks, readPortChecks } from "../../client/rest/checks.ts";
import { readList } from "../../client/rest/object.ts";
import {
  hasIssuerAnnotation,
  ingressEventSelector,
  metadataListMediaType,
  tlsSecretSelector,
} from "../../health/diagnosis/causes/ingress_causes.ts";
import type { NamedObject } from "../../health/diagnosis/observation.ts";
import type { ReachabilityEvidence } from "../../health/diagnosis/reachability.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { ingressRouteKind } from "../../kinds/traefik/objects.ts";
import { isRecord } from "../../lib/record.ts";
import { ingressOfRoute } from "../../wherry_api/networking/ingress_route.ts";

/** Reads Ingress events and the metadata of TLS Secrets. Omits anything that the user may not read. */
export async function readIngressEvidence(
  api: RestClient,
  ingresses: readonly Observed<Ingress>[],
  namespace: string | undefined,
): Promise<Pick<ReachabilityEvidence, "events" | "tlsSecrets">> {
  if (ingresses.length === 0) return {};
  const hasRoutes = ingresses.some(({ kind }) => kind === ingressRouteKind.kind);
  const selectors = [ingressEventSelector, ...(hasRoutes ? [`involvedObject.kind=${ingressRouteKind.kind}`] : [])];
  const pendingEvents = Promise.all(
    selectors.map((fieldSelector) => readList(api, eventKind, namespace, { fieldSelector }).catch(() => [])),
  ).then((lists) => lists.flat());
  if (!ingresses.some(hasIssuerAnnotation)) return { events: await pendingEvents };
  const path = resourcePath(secretKind, namespace);
  const [events, secrets] = await Promise.all([
    pendingEvents,
    api
      .json({ method: "GET", path, accept: metadataListMediaType, query: query({ fieldSelector: tlsSecretSelector }) })
      .catch(() => undefined),
  ]);
  // Safe cast: the items of a list have metadata.
  return { events, tlsSecrets: isRecord(secrets) ? ((secrets.items ?? []) as readonly NamedObject[]) : undefined };
}

/** Reads the IngressRoutes that Wherry serves, in the form of Ingresses. Only those have checks. */
export async function readServedIngressRoutes(
  api: RestClient,
  namespace: string | undefined,
  { domainChecks = [] }: Pick<ReachabilityEvidence, "domainChecks"> = {},
): Promise<Observed<Ingress>[]> {
  const served = domainChecks.map(({ route }) => route).filter(({ kind }) => kind === ingressRouteKind.kind);
  const routes = served.length === 0 ? [] : await readList(api, ingressRouteKind, namespace).catch(() => []);
  return routes
    .filter(({ metadata }) =>
      served.some(({ name, namespace }) => name === metadata.name && namespace === metadata.namespace),
    )
    .map((route) => ingressOfRoute(route));
}

export async function readChecks(
  api: RestClient,
  namespace: string | undefined,
  options: CheckOptions,
): Promise<Pick<ReachabilityEvidence, "domainChecks" | "portChecks">> {
  const [domainChecks, portChecks] = await Promise.all([
    readDomainChecks(api, namespace, options),
    readPortChecks(api, namespace, options),
  ]);
  return { domainChecks, portChecks };
}
