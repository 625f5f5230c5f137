import { ambiguousCidrProblems, ambiguousIpProblems, cidrProblems, ipProblems } from "../../lib/ip.ts";
import type { LabelSelector } from "../meta/meta.ts";
import { validateLabels } from "../meta/metadata_validation.ts";
import {
  type FieldError,
  forbiddenValue,
  invalidValue,
  notSupportedValue,
  requiredValue,
  tooLongValue,
} from "../meta/status_error.ts";
import type { DeepReadonly } from "../schema.ts";
import { sameValue } from "./equality.ts";
import {
  byteLength,
  dnsLabelProblems,
  dnsSubdomainProblems,
  labelValueProblems,
  type NameCheck,
  portNameProblems,
  portNumberProblems,
  qualifiedNameProblems,
} from "./names.ts";
import { ratcheted } from "./ratchet.ts";

/**
 * The result of a validation rule. Each rule in this file takes a value and its field path (`path`), and returns the
 * value's errors.
 */
export type Errors = FieldError[];

export function checkName(check: NameCheck, value: string, path: string): Errors {
  return check(value).map((problem) => invalidValue(path, value, problem));
}

export function requireName(check: NameCheck, value: string | undefined, path: string): Errors {
  return value === undefined || value === "" ? [requiredValue(path)] : checkName(check, value, path);
}

export const checkDnsLabel = (value: string, path: string) => checkName(dnsLabelProblems, value, path);
export const checkDnsSubdomain = (value: string, path: string) => checkName(dnsSubdomainProblems, value, path);
export const checkQualifiedName = (value: string, path: string) => checkName(qualifiedNameProblems, value, path);

/**
 * Validates an IP address. Ambiguous forms, such as IPv4-mapped IPv6, are rejected. However, an update may keep an
 * ambiguous value that the object already has (validation ratcheting).
 */
export function checkIp(value: string, path: string): Errors {
  return [...checkName(ipProblems, value, path), ...ratcheted(checkName(ambiguousIpProblems, value, path))];
}

export function checkCidr(value: string, path: string): Errors {
  return [...checkName(cidrProblems, value, path), ...ratcheted(checkName(ambiguousCidrProblems, value, path))];
}

export function checkNotNegative(value: number | bigint | undefined, path: string): Errors {
  return (value ?? 0) < 0 ? [invalidValue(path, value, "must be greater than or equal to 0")] : [];
}

export function checkPortNumber(value: number, path: string): Errors {
  return portNumberProblems(value).map((problem) => invalidValue(path, value, problem));
}

export function checkPort(value: number | string, path: string): Errors {
  return typeof value === "number" ? checkPortNumber(value, path) : checkName(portNameProblems, value, path);
}

/** Checks that the value is in `allowed`. An absent or empty value is an error only if `presence` is "required". */
export function checkOneOf(
  value: string | undefined,
  allowed: readonly string[],
  path: string,
  presence: "required" | "optional",
): Errors {
  if (value === undefined || value === "") return presence === "required" ? [requiredValue(path)] : [];
  return allowed.includes(value) ? [] : [notSupportedValue(path, value, allowed)];
}

export const protocols: readonly string[] = ["SCTP", "TCP", "UDP"];

export function checkImmutable(value: unknown, old: unknown, path: string): Errors {
  return sameValue(value, old) ? [] : [invalidValue(path, value ?? null, "field is immutable")];
}

export function tooManyItemsError(path: string, count: number, limit: number): FieldError {
  return {
    reason: "FieldValueTooMany",
    field: path,
    message: `Too many: ${count}: must have at most ${limit} ${limit === 1 ? "item" : "items"}`,
  };
}

const pathCharacters = "[A-Za-z0-9/\\-._~%!$&'()*+,;=:]+";

/** Validates a path with a domain prefix, such as "acme.io/foo". */
export function checkDomainPrefixedPath(value: string, path: string): Errors {
  if (value === "") return [requiredValue(path)];
  const slash = value.indexOf("/");
  const host = value.slice(0, Math.max(0, slash));
  const pathPart = value.slice(slash + 1);
  if (slash < 1 || pathPart === "")
    return [invalidValue(path, value, 'must be a domain-prefixed path (such as "acme.io/foo")')];
  const errors = checkDnsSubdomain(host, path);
  if (!new RegExp(`^${pathCharacters}$`).test(pathPart))
    errors.push(invalidValue(path, pathPart, `Invalid path (regex used for validation is '${pathCharacters}')`));
  return errors;
}

/** Validates the name of a CSI driver or a DRA driver. */
export function checkDriverName(value: string, path: string): Errors {
  if (value === "") return [requiredValue(path)];
  const errors = byteLength(value) > 63 ? [tooLongValue(path, 63)] : [];
  return [...errors, ...dnsSubdomainProblems(value.toLowerCase()).map((detail) => invalidValue(path, value, detail))];
}

/** Validates a path inside a volume: it must be relative, and must not contain "..". */
export function checkLocalPath(value: string, path: string): Errors {
  const errors: Errors = [];
  if (value.startsWith("/")) errors.push(invalidValue(path, value, "must be a relative path"));
  return [...errors, ...checkNoBacksteps(value, path)];
}

export function checkNoBacksteps(value: string, path: string): Errors {
  return value.split("/").includes("..") ? [invalidValue(path, value, "must not contain '..'")] : [];
}

export function validateLabelSelector(selector: DeepReadonly<LabelSelector>, path: string): Errors {
  const errors = validateLabels(selector.matchLabels, `${path}.matchLabels`);
  for (const [index, { key, operator, values = [] }] of (selector.matchExpressions ?? []).entries()) {
    const expressionPath = `${path}.matchExpressions[${index}]`;
    if (operator === "In" || operator === "NotIn") {
      if (values.length === 0)
        errors.push(requiredValue(`${expressionPath}.values`, "must be specified when `operator` is 'In' or 'NotIn'"));
    } else if (operator === "Exists" || operator === "DoesNotExist") {
      if (values.length > 0)
        errors.push(
          forbiddenValue(
            `${expressionPath}.values`,
            "may not be specified when `operator` is 'Exists' or 'DoesNotExist'",
          ),
        );
    } else errors.push(invalidValue(`${expressionPath}.operator`, operator, "not a valid selector operator"));
    errors.push(...checkQualifiedName(key, `${expressionPath}.key`));
    for (const [valueIndex, value] of values.entries())
      errors.push(...checkName(labelValueProblems, value, `${expressionPath}.values[${valueIndex}]`));
  }
  return errors;
}
