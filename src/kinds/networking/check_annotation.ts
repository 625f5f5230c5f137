import type { Errors } from "../machinery/validation.ts";
import { invalidValue } from "../meta/status_error.ts";

/**
 * On an Ingress or an HTTPRoute, the path that Wherry requests to check the domain, or "off". The default is the path
 * of each rule. On a Service of a Compose project without a domain, it applies to the checks of a deploy.
 */
export const checkAnnotation = "wherry.io/check";
export const checkOff = "off";

const maxLength = 1024;
/** An origin-form request target (RFC 9112, 3.2.1). */
const pathPattern = /^\/(?!\/)(?:[\w\-.~!$&'()*+,;=:@/?]|%[\da-fA-F]{2})*$/;

/** Why `value` cannot be the annotation's value, or undefined if it can. */
export function checkValueProblem(value: string): string | undefined {
  if (value === checkOff || (value.length <= maxLength && pathPattern.test(value))) return undefined;
  return `must be a path such as /healthz, without a host or spaces and at most ${maxLength} characters long, or "${checkOff}"`;
}

type Annotated = { readonly annotations?: Readonly<Record<string, string>> | undefined } | undefined;

/** An unchanged value is accepted, so that an object from a version before 0.3.0 can still be updated. */
export function validateCheckAnnotation(metadata: Annotated, oldMetadata: Annotated): Errors {
  const value = metadata?.annotations?.[checkAnnotation];
  if (value === undefined || value === oldMetadata?.annotations?.[checkAnnotation]) return [];
  const problem = checkValueProblem(value);
  return problem === undefined ? [] : [invalidValue(`metadata.annotations[${checkAnnotation}]`, value, problem)];
}
