/** Converts a preview whose main domain is routed by the labels of its Compose file. */

import type { ForkRecord } from "../../../wherry_api/storage/fork.ts";
import type { ConvertedProject } from "../../compose/objects.ts";
import type { DomainOptions } from "../../compose/routing/domain.ts";
import type { ComposedObject } from "../../compose/service/context.ts";
import { backendText, entryText, parseDomainText } from "../../compose/syntax/domain_text.ts";
import { ingressRulesOf, type RuleFields, rulePathsOf } from "../../model/objects/fields.ts";
import { type ConversionSettings, isSet } from "../../model/settings/schema.ts";
import { ingressInFork } from "../fork/routes.ts";

export interface PreviewOf {
  /** The main domain in production's settings, if it has one. */
  readonly domain?: string | undefined;
}

/** Lists the likeliest main domain first: one that is served at "/", and example.com before admin.example.com. */
function labelHostsOf(objects: readonly ComposedObject[]): string[] {
  const rules = objects.flatMap((one) => (one.kind === "Ingress" ? ingressRulesOf(one) : []));
  const hostOf = (rule: RuleFields) => String(rule.host);
  const lacksRoot = (rule: RuleFields) => !rulePathsOf(rule).some((one) => one.path === "/");
  const rankOf = (rule: RuleFields) => Number(lacksRoot(rule)) * 1000 + hostOf(rule).split(".").length;
  return rules.toSorted((a, b) => rankOf(a) - rankOf(b)).map(hostOf);
}

/**
 * Converts the project as production does, and gives the main domain's routes and middlewares to the preview's host.
 * Returns undefined if no label routes the main domain.
 */
export async function convertOnLabelDomain(
  convert: (domains: DomainOptions) => Promise<ConvertedProject>,
  { host: text = "", port, tls, passwords }: ConversionSettings,
  { domain }: PreviewOf,
): Promise<ConvertedProject | undefined> {
  const own = parseDomainText(text);
  const withoutHost = await convert({});
  const hosts = labelHostsOf(withoutHost.objects);
  const main = domain ?? (hosts.includes(own.host) ? own.host : hosts[0]);
  if (main === undefined || !hosts.includes(main)) return undefined;
  const converted =
    domain === undefined ? withoutHost : await convert({ host: entryText([main, backendText(own)]), port, tls });
  // As in any fork, a password replaces the labels' logins. `withDomainSettings` then names the password's Secret.
  const isPublic = !isSet(passwords);
  const fork: ForkRecord = { purpose: "preview", isComplete: true, domains: { [main]: own.host }, tls, isPublic };
  const objects = converted.objects.flatMap((object): ComposedObject[] => {
    if (object.kind !== "Ingress") return [object];
    // Safe cast: only the annotations and the rules differ.
    return [(ingressInFork(object, fork) as ComposedObject | undefined) ?? []].flat();
  });
  return { ...converted, objects, domain: converted.domain && { ...converted.domain, host: own.host } };
}
