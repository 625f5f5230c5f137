import { StatusError } from "../../../kinds/meta/status_error.ts";
import { routeApiVersion } from "../../../wherry_api/networking/checks.ts";
import { PathAnswersQuery } from "../../../wherry_api/networking/path_answers.ts";
import { authorize } from "../../authorization.ts";
import type { CheckQuery } from "../../check_service.ts";
import type { Identity } from "../../core.ts";
import type { HttpOptions } from "../options.ts";
import { jsonResponse, pathNotFound } from "../respond.ts";

const queryOf = ({ searchParams }: URL): CheckQuery => ({
  namespace: searchParams.get("namespace") || undefined,
  isFresh: searchParams.get("fresh") === "true",
  skipsApps: searchParams.get("skipApps") === "true",
  namesLostPods: searchParams.get("lostPods") === "true",
  pod: searchParams.get("pod") || undefined,
});

const listing = (identity: Identity, group: string, resource: string, namespace: string | undefined) => ({
  identity,
  verb: "list",
  group,
  resource,
  ...(namespace === undefined ? {} : { namespace }),
});

/** Requires the permission to list Ingresses. Another route is included only if the user may list its kind too. */
export async function serveDomainChecks(
  { appChecks: checks, authorizer }: HttpOptions,
  identity: Identity,
  url: URL,
): Promise<Response> {
  if (checks === undefined) return pathNotFound();
  const query = queryOf(url);
  authorize(authorizer, listing(identity, "networking.k8s.io", "ingresses", query.namespace));
  if (query.pod !== undefined) authorize(authorizer, listing(identity, "", "pods", query.namespace));
  const mayList = (group: string, resource: string, namespace?: string) =>
    authorizer.decide(listing(identity, group, resource, namespace)).allowed;
  const all = await checks.domains({ ...query, seesAllNamespaces: mayList("", "services") && mayList("", "pods") });
  const items = all.filter(
    ({ route: { kind, namespace } }) =>
      // A pod of an app without a route is checked in the name of its Service.
      /^(Ingress|Service)$/.test(kind) ||
      mayList(routeApiVersion(kind).replace(/\/.*/, ""), `${kind.toLowerCase()}s`, namespace),
  );
  return jsonResponse(200, { items });
}

/** Requires the permission to read the logs of pods, as the request log does, because it names paths. */
export async function servePathAnswers(
  { appChecks: checks, authorizer }: HttpOptions,
  identity: Identity,
  url: URL,
): Promise<Response> {
  if (checks === undefined) return pathNotFound();
  const { namespace } = queryOf(url);
  authorize(authorizer, { ...listing(identity, "", "pods", namespace), verb: "get", subresource: "log" });
  const { failingSinceMs, service, pattern } = Object.fromEntries(url.searchParams);
  const query = PathAnswersQuery.safeParse({
    namespace,
    failingSinceMs: failingSinceMs === undefined ? undefined : Number(failingSinceMs),
    paths: pattern === undefined ? undefined : [{ service, pattern }],
  }).data;
  if (query === undefined)
    throw new StatusError(400, "BadRequest", "give namespace, and either failingSinceMs or service and pattern");
  return jsonResponse(200, await checks.pathAnswers(query));
}

/** Requires the permission to list pods. */
export async function servePortChecks(
  { appChecks: checks, authorizer }: HttpOptions,
  identity: Identity,
  url: URL,
): Promise<Response> {
  if (checks === undefined) return pathNotFound();
  const query = queryOf(url);
  authorize(authorizer, listing(identity, "", "pods", query.namespace));
  return jsonResponse(200, { items: await checks.ports(query) });
}
