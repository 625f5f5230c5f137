/** The annotations that change a request on its way to the backend. */
import type { NginxFilter, NginxRedirect, NginxRewrite } from "../http_nginx.ts";
import type { AnnotationContext } from "./context.ts";
import type { Annotations } from "./reader.ts";
import { parseTemplate, type RuleVariables, readTemplateAnnotation } from "./templates.ts";

export interface RewriteSettings {
  readonly useRegex: boolean;
  /**
   * The value of rewrite-target, even if it is invalid. An invalid value still causes the Ingress's paths to be matched
   * as regular expressions.
   */
  readonly rawTarget: string | undefined;
  /** The value of rewrite-target, or undefined if it is missing or invalid. */
  readonly target: string | undefined;
  readonly forwardedPrefix: string | undefined;
  readonly host: string | undefined;
}

export function rewriteSettings(annotations: Annotations, context: AnnotationContext): RewriteSettings {
  const target = readTemplateAnnotation(annotations, "rewrite-target", context);
  const forwardedPrefix = readTemplateAnnotation(annotations, "x-forwarded-prefix", context);
  if (forwardedPrefix !== undefined && target === undefined)
    annotations.ignore("x-forwarded-prefix", `${JSON.stringify(forwardedPrefix)} applies only with rewrite-target`);
  return {
    useRegex: annotations.flag("use-regex") === true,
    rawTarget: annotations.peek("rewrite-target"),
    target,
    forwardedPrefix,
    host: upstreamHost(annotations, context),
  };
}

/**
 * Whether this rule's path must be matched as a regular expression. If so, all other paths of the same host are matched
 * that way too, as in ingress-nginx.
 */
export function needsRegex({ useRegex, rawTarget }: RewriteSettings, path: string): boolean {
  return useRegex || (rawTarget !== undefined && rawTarget !== path);
}

/**
 * Builds the filter for rewrite-target. As in ingress-nginx, there is no rewrite if the rule's path equals the target,
 * and a target that is a URL causes a redirect.
 */
export function rewriteFilter(
  { target }: RewriteSettings,
  rule: RuleVariables,
): NginxRewrite | NginxRedirect | undefined {
  if (target === undefined || target === rule.location_path) return undefined;
  // A final "?" drops the client's query.
  const [path = "", ...query] = target.replace(/\?$/, "").split("?");
  const queryFields = {
    ...(query.length === 0 ? {} : { query: parseTemplate(query.join("?"), rule) }),
    keepsQuery: !target.endsWith("?"),
  };
  return /^(?:https?:\/\/|\$scheme)/.test(path)
    ? { type: "nginxRedirect", status: 302, url: parseTemplate(path, rule), ...queryFields }
    : { type: "nginxRewrite", path: parseTemplate(path, rule), ...queryFields };
}

export function headerFilters(settings: RewriteSettings, rule: RuleVariables, isRewritten: boolean): NginxFilter[] {
  const setHeader = (name: string, text: string | undefined): NginxFilter[] =>
    text === undefined ? [] : [{ type: "nginxRequestHeader", name, value: parseTemplate(text, rule) }];
  return [
    ...setHeader("host", settings.host),
    ...(isRewritten ? setHeader("x-forwarded-prefix", settings.forwardedPrefix) : []),
  ];
}

function upstreamHost(annotations: Annotations, context: AnnotationContext): string | undefined {
  const host = readTemplateAnnotation(annotations, "upstream-vhost", context);
  if (host === undefined || /^[\w.:[\]${}~-]+$/.test(host)) return host;
  annotations.ignore("upstream-vhost", `${JSON.stringify(host)} is not a hostname with an optional port`);
  return undefined;
}
