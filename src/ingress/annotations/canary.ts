import type { HttpCanary } from "../http_nginx.ts";
import { planRegex } from "../regex/regex_plan.ts";
import type { Annotations } from "./reader.ts";
import { optionalProperty, parseHttpToken, parseWholeNumber, patternParser } from "./values.ts";

export interface CanarySettings {
  readonly rule: HttpCanary;
  /** Whether the canary uses the main Ingress's affinity cookie. */
  readonly isSticky: boolean;
}

const canaryAnnotationSuffixes = [
  "weight",
  "weight-total",
  "by-header",
  "by-header-value",
  "by-header-pattern",
  "by-cookie",
];

/** Reads the canary annotations. Returns undefined if the Ingress is not a canary. */
export function canarySettings(annotations: Annotations): CanarySettings | undefined {
  const isSticky = annotations.read("affinity-canary-behavior", patternParser(/^(?:sticky|legacy)$/)) !== "legacy";
  // If the `canary` annotation is not a valid boolean, assume true. A typo then cannot make this Ingress take over the
  // main Ingress's traffic.
  const isCanary = annotations.flag("canary") ?? annotations.peek("canary") !== undefined;
  if (!isCanary) {
    for (const name of canaryAnnotationSuffixes.map((suffix) => `canary-${suffix}`))
      if (annotations.take(name) !== undefined) annotations.ignore(name, 'it applies only with canary: "true"');
    return undefined;
  }
  const weight = annotations.read("canary-weight", parseWholeNumber) ?? 0;
  const total = annotations.read("canary-weight-total", parseWholeNumber) ?? 100;
  if (total < 100) annotations.ignore("canary-weight-total", `${total} is below the minimum of 100`);
  const rule = {
    ...optionalProperty("header", headerOf(annotations)),
    ...optionalProperty("cookie", annotations.read("canary-by-cookie", parseHttpToken)),
    share: Math.min(1, weight / Math.max(100, total)),
  };
  return { rule, isSticky };
}

function headerOf(annotations: Annotations): HttpCanary["header"] {
  const name = annotations.read("canary-by-header", parseHttpToken)?.toLowerCase();
  const value = annotations.take("canary-by-header-value");
  const pattern = annotations.take("canary-by-header-pattern");
  if (name === undefined) {
    for (const option of ["canary-by-header-value", "canary-by-header-pattern"])
      if (annotations.peek(option) !== undefined) annotations.ignore(option, "it applies only with canary-by-header");
    return undefined;
  }
  if (pattern === undefined) return { name, ...optionalProperty("value", value) };
  if (value !== undefined) {
    annotations.ignore("canary-by-header-pattern", "canary-by-header-value takes precedence");
    return { name, value };
  }
  const plan = planRegex(pattern, "anywhere");
  if (!("problem" in plan)) return { name, pattern };
  annotations.ignore("canary-by-header-pattern", `"${pattern}": ${plan.problem}`);
  return undefined;
}
