import { fieldOf, listAt } from "../../lib/record.ts";
import { tlsAnnotation } from "./tls_annotation.ts";

/**
 * An Ingress annotation that says whether hosts with a certificate redirect HTTP to HTTPS. The value is "true",
 * "false", or a list such as "a.example.com=true,b.example.com=false". A further entry such as "a.example.com=always"
 * redirects that host even while it has no certificate. Versions before 0.7.0 ignore that entry.
 */
export const httpsRedirectAnnotation = "wherry.io/https-redirect";

/** Returns undefined if the annotations do not decide it for the host. */
export function httpsRedirectOf(
  annotations: Readonly<Record<string, string>> | null | undefined,
  host: string,
): boolean | undefined {
  const entries = annotations?.[httpsRedirectAnnotation]?.split(/[\s,]+/) ?? [];
  return [true, false].find((choice) => entries.includes(`${choice}`) || entries.includes(`${host}=${choice}`));
}

export const isHttpsOnly = (annotations: Readonly<Record<string, string>> | null | undefined, host: string): boolean =>
  annotations?.[httpsRedirectAnnotation]?.split(/[\s,]+/).includes(`${host}=always`) === true;

/** Returns the annotation's value, in which `hosts` are never served over plain HTTP. */
export function withHttpsOnly(value: string | undefined, hosts: readonly string[]): string {
  const entries = value?.split(/[\s,]+/).filter((entry) => !hosts.includes(entry.replace(/=.*/, ""))) ?? [];
  return [...entries, ...hosts.flatMap((host) => [`${host}=true`, `${host}=always`])].join();
}

/** Returns the annotation's value, which is empty if nothing is decided. */
export function httpsRedirectValue(hosts: readonly string[], choiceOf: (host: string) => boolean | undefined): string {
  const choices = new Set(hosts.map(choiceOf));
  if (choices.size === 1) return `${[...choices][0] ?? ""}`;
  return [...new Set(hosts)]
    .flatMap((host) => (choiceOf(host) === undefined ? [] : `${host}=${choiceOf(host)}`))
    .join();
}

/** Returns the hosts of an Ingress that get a certificate from Wherry, and that the annotation does not mention. */
export function undecidedHttpsHosts(ingress: {
  readonly metadata?: { readonly annotations?: Readonly<Record<string, string>> | null | undefined } | null | undefined;
  readonly spec?: unknown;
}): string[] {
  const annotations = ingress.metadata?.annotations;
  if (annotations?.[tlsAnnotation] === undefined) return [];
  return listAt(ingress, "spec", "rules")
    .map((rule) => String(fieldOf(rule, "host") ?? ""))
    .filter((host) => host !== "" && httpsRedirectOf(annotations, host) === undefined);
}
