/**
 * On an Ingress or an HTTPRoute, the path that Wherry requests to check the domain, or "off". The default is the path of
 * each rule.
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
