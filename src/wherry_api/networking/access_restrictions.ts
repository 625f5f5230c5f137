/** Reads from an Ingress's annotations how it restricts access. */
import { middlewaresAnnotation, parseRouters, routersAnnotation } from "./routers.ts";

/** Whether an allow-list admits every address. */
export const allowsAllAddresses = (ranges: string): boolean => /(^|[\s,])0\.0\.0\.0\/0/.test(ranges);

/**
 * The ingress-nginx, Traefik and HAProxy annotations that restrict access, by type of restriction. Annotations of the
 * same type count as equivalent.
 */
const accessAnnotations: Readonly<Record<string, RegExp>> = {
  login: /\/(auth-type|auth-url)$/,
  "client-certificate": /\/auth-tls-secret$/,
  "allow-list": /\/((allow|white)list-source-range|allow-list|whitelist)$/,
  "deny-list": /\/((deny|black)list-source-range|deny-list|blacklist)$/,
  middleware: /\/router\.middlewares$/,
};

/** Returns the types of access restriction that an Ingress's annotations configure. */
export function accessRestrictionTypes(annotations: Readonly<Record<string, string>> | null | undefined): string[] {
  const specs = parseRouters(annotations?.[routersAnnotation])?.middlewares ?? {};
  const hasType = (pattern: RegExp) =>
    Object.values(specs).some((spec) => pattern.test(Object.keys(spec ?? {}).join()));
  // The middlewares of Compose labels count by their types, so removing one that only sets headers needs no answer.
  const hasOnlyKnown = (names = "") => names.split(",").every((name) => Object.hasOwn(specs, name));
  const entries = Object.entries({
    ...annotations,
    ...(hasOnlyKnown(annotations?.[middlewaresAnnotation]) && { [middlewaresAnnotation]: "" }),
    ...(hasType(/Auth$/) && { "/auth-type": "middleware" }),
    ...(hasType(/^ip/) && { "/allow-list": "middleware" }),
  }).filter(([, value]) => value);
  return Object.entries(accessAnnotations).flatMap(([restrictionType, pattern]) =>
    entries.some(
      ([key, value]) => pattern.test(key) && !(restrictionType === "allow-list" && allowsAllAddresses(value)),
    )
      ? [restrictionType]
      : [],
  );
}
