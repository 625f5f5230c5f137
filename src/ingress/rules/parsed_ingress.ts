import type { IngressBackend } from "../../kinds/networking/ingress.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { accessFilters } from "../annotations/access.ts";
import { reportUnappliedAnnotations } from "../annotations/closing.ts";
import type { AnnotationContext } from "../annotations/context.ts";
import { Annotations } from "../annotations/reader.ts";
import type { RuleVariables } from "../annotations/templates.ts";
import { type Schemes, servedSchemes } from "../annotations/traefik.ts";
import type { HttpFilter } from "../http_state.ts";
import { type IngressSettings, ingressSettings } from "../nginx_annotations.ts";
import { ingressKeyOf } from "../owners/namespace_limits.ts";
import { type RuleRouter, routersOf } from "../traefik/routers.ts";

/** An Ingress with its annotations read and its rules flattened. */
export interface ParsedIngress extends AnnotationContext {
  readonly namespace: string;
  /** "namespace/name" */
  readonly name: string;
  readonly annotations: Annotations;
  readonly settings: IngressSettings;
  readonly accessControlFilters: readonly HttpFilter[];
  /** True if the Ingress's access control cannot be enforced. All its routes then respond with 503. */
  readonly rejectsAllRequests: boolean;
  readonly schemes: Schemes;
  /** The hosts of the rules, in lower case. "" represents rules without a host. */
  readonly hosts: readonly string[];
  readonly rules: readonly Rule[];
  /** The rules for the default backend: one for each of `hosts`, and one for all other hosts. */
  readonly defaultBackendRules: readonly Rule[];
}

export interface Rule {
  /** Identifies the rule's routes in logs and metrics. */
  readonly key: string;
  readonly host: string;
  readonly path: string;
  readonly type: "Exact" | "Prefix" | "ImplementationSpecific" | "Default";
  readonly backend: DeepReadonly<IngressBackend>;
  readonly variables: RuleVariables;
  readonly router?: RuleRouter;
}

/** Parses an Ingress, and reports the annotations that are not honoured. */
export function parseIngress(context: AnnotationContext): ParsedIngress {
  const { metadata, spec } = context.ingress;
  const { namespace = "" } = metadata;
  const name = `${namespace}/${metadata.name}`;
  const annotations = new Annotations(metadata.annotations ?? {});
  const settings = ingressSettings(annotations, context);
  const accessControlFilters = accessFilters(annotations, context);
  const schemes = servedSchemes(annotations);
  const findRouters = routersOf(annotations, context, settings.redirects.allRequests !== undefined);
  // If `accessFilters` cannot enforce an access-control annotation, it returns a filter of type "answer", which rejects
  // every request with a fixed response.
  const rejectsAllRequests =
    reportUnappliedAnnotations(annotations, context) || accessControlFilters.some(({ type }) => type === "answer");

  const ruleOf = (index: number, location: Pick<Rule, "host" | "path" | "type">, backend: Rule["backend"]): Rule => {
    const { service } = backend;
    const variables = {
      namespace,
      ingress_name: metadata.name,
      service_name: service?.name ?? "",
      service_port: `${service?.port?.name || service?.port?.number || ""}`,
      location_path: location.path,
    };
    return { key: `${ingressKeyOf(context.ingress)}/${index}`, ...location, backend, variables };
  };
  const withRouters = (rule: Rule): Rule[] =>
    findRouters?.({ host: rule.host, path: rule.path, isExact: rule.type === "Exact" }).map((router) => {
      // Traefik compares a prefix by characters.
      const isText = rule.type === "Prefix" && router.priority !== undefined;
      return { ...rule, router, ...(isText && { type: "ImplementationSpecific" }) };
    }) ?? [rule];
  const rules: Rule[] = [];
  for (const { host = "", http } of spec.rules ?? [])
    for (const { path, pathType, backend } of http?.paths ?? []) {
      const type = pathType === "Exact" || pathType === "Prefix" ? pathType : "ImplementationSpecific";
      rules.push(...withRouters(ruleOf(rules.length, { host: host.toLowerCase(), path: path || "/", type }, backend)));
    }
  const hosts = [...new Set((spec.rules ?? []).map(({ host = "" }) => host.toLowerCase()))];
  const { defaultBackend } = spec;
  const defaultBackendRules = [...new Set([...hosts, ""])].flatMap((host) =>
    defaultBackend === undefined
      ? []
      : withRouters(ruleOf(rules.length, { host, path: "/", type: "Default" }, defaultBackend)),
  );
  // An Ingress that redirects every request may have hosts without paths. Give each such host a rule for the redirect.
  // The rule's backend is empty, because it is never used.
  if (defaultBackend === undefined && settings.redirects.allRequests !== undefined)
    for (const host of hosts)
      if (!rules.some((rule) => rule.host === host))
        defaultBackendRules.push(ruleOf(rules.length, { host, path: "/", type: "Default" }, {}));
  return {
    ...context,
    namespace,
    name,
    annotations,
    settings,
    accessControlFilters,
    rejectsAllRequests,
    schemes,
    hosts,
    rules,
    defaultBackendRules,
  };
}

export const withoutTrailingSlash = (path: string) => path.replace(/(?<=.)\/+$/, "");

/**
 * Returns a key for a rule's host and path. Two rules conflict if their keys are equal. For Prefix paths, "/foo/"
 * equals "/foo".
 */
export function locationKey({ host, path, type }: Pick<Rule, "host" | "path" | "type">): string {
  if (type === "Exact" || type === "Default") return `${host} ${type} ${path}`;
  return `${host} Prefix ${type === "Prefix" ? withoutTrailingSlash(path) : path}`;
}

export function describeLocation({ host, path, type }: Rule): string {
  return `${host || "every host"}, ${type === "Default" ? "default backend" : `path ${path}`}`;
}
