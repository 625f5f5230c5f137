/** Applies an app's redirects, passwords and allow-lists to the Ingresses of its conversion. See settings/DESIGN.md. */

import { createHash } from "node:crypto";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import { either, onlyCli, settingName, worded } from "../../../wherry_api/deploy/wording.ts";
import {
  httpsRedirectAnnotation,
  httpsRedirectOf,
  httpsRedirectValue,
} from "../../../wherry_api/networking/https_redirect.ts";
import { tlsAnnotation } from "../../../wherry_api/networking/tls_annotation.ts";
import type { ComposedObject } from "../../compose/service/context.ts";
import { ComposeError } from "../../compose/syntax/compose_error.ts";
import { everyDomain } from "../../compose/syntax/domain_text.ts";
import { ingressRulesOf, rulePathsOf } from "../../model/objects/fields.ts";
import type { ConversionSettings } from "../../model/settings/schema.ts";

interface Rule {
  readonly host: string;
  readonly ingress: ComposedObject;
  readonly fields: object;
}

interface Options {
  readonly plainHttpHosts: readonly string[];
  /** Whether the host may belong to a service in a disabled profile. Its settings then wait for that service. */
  isInactive(host: string): boolean;
}

const entryOf = (map: Readonly<Record<string, string>> | undefined, key: string) =>
  map !== undefined && Object.hasOwn(map, key) ? map[key] : undefined;

/** Throws ComposeError if a setting names a domain that the app does not have. */
export function withDomainSettings(
  objects: readonly ComposedObject[],
  settings: ConversionSettings,
  { plainHttpHosts, isInactive }: Options,
): ComposedObject[] {
  const { redirects = {}, passwords, allowFrom } = settings;
  const served = objects
    .filter(({ kind }) => kind === "Ingress")
    .flatMap((ingress) =>
      ingressRulesOf(ingress)
        .filter(isRecord)
        .map((fields): Rule => ({ host: String(fieldOf(fields, "host")), ingress, fields })),
    );
  const hosts = [...new Set(served.map(({ host }) => host))];
  const choices = hosts.length === 0 ? worded`Add it${onlyCli(" with --host")}` : `Use one of ${hosts.join(", ")}`;
  const redirecting = Object.entries(redirects).flatMap(([from, to]): Rule[] => {
    if (hosts.includes(from))
      throw new ComposeError(
        worded`${from} cannot both serve the app and redirect to ${to}. Remove one${onlyCli(`, with --host ${from}- or --redirect ${from}-`)}`,
      );
    const target = served.find(({ host }) => host === to);
    if (target === undefined && isInactive(to)) return [];
    if (target === undefined)
      throw new ComposeError(
        worded`${from} redirects to ${to}, which is not a domain of the app. ${choices}, or remove the redirect${onlyCli(` with --redirect ${from}-`)}`,
      );
    const path = { ...rulePathsOf(target.fields).find(isRecord), path: "/" };
    return [{ host: from, ingress: target.ingress, fields: { host: from, http: { paths: [path] } } }];
  });
  for (const [flag, map, value] of [
    ["--password", passwords, "USER:PASSWORD"],
    ["--allow-from", allowFrom, "ADDRESS"],
  ] as const) {
    const advice =
      hosts.length === 0 ? choices : `To move it, add ${hosts.map((one) => `${flag} ${one}=${value}`).join(" or ")}`;
    for (const host of Object.keys(map ?? {}).filter((one) => one !== everyDomain && !hosts.includes(one)))
      if (!isInactive(host))
        throw new ComposeError(
          worded`${settingName(flag)} is set for ${host}, at which the app is not served. ${either(`${advice}, and remove this one with ${flag} ${host}-`, "Remove it, or add that domain")}`,
        );
  }
  const hasOwnSettings = (host: string) => [redirects, passwords, allowFrom].some((map) => entryOf(map, host));
  return objects.flatMap((object) => {
    if (object.kind !== "Ingress") return object;
    const rules = [...served, ...redirecting].filter(({ ingress }) => ingress === object);
    const groups = Map.groupBy(rules, ({ host }) => (hasOwnSettings(host) ? host : everyDomain));
    return [...groups].flatMap(([key, group]) => objectsOf(object, key, group, settings, plainHttpHosts));
  });
}

/** `key` is the hostname of the one rule, or `everyDomain` for the rules that stay in `ingress`. */
function objectsOf(
  ingress: ComposedObject,
  key: string,
  rules: readonly Rule[],
  settings: ConversionSettings,
  plainHttpHosts: readonly string[],
): ComposedObject[] {
  const { name: sharedName, labels, annotations: converted } = ingress.metadata;
  const isShared = key === everyDomain;
  const name = isShared ? sharedName : `${sharedName}-${createHash("sha256").update(key).digest("hex").slice(0, 8)}`;
  const [users, ranges] = [settings.passwords, settings.allowFrom].map(
    (map) => entryOf(map, key) ?? entryOf(map, everyDomain),
  );
  const target = entryOf(settings.redirects, key);
  const hasTls = converted?.[tlsAnnotation] !== undefined;
  const secretName = `${name}-users`;
  const options = Object.entries({
    ...(users && { "auth-type": "basic", "auth-secret": secretName }),
    ...(ranges && { "allowlist-source-range": ranges }),
    ...(target && {
      "permanent-redirect": `${hasTls ? "https" : "$scheme"}://${target}$request_uri`,
      "permanent-redirect-code": "308",
    }),
  });
  const redirectsToHttps = (host: string) => {
    if (settings.httpsRedirect !== undefined) return settings.httpsRedirect === "on";
    // If left undecided, an Ingress with ingress-nginx's annotations would get its redirect, which loops behind a CDN.
    const redirects = httpsRedirectOf(converted, host) ?? true;
    return redirects && plainHttpHosts.includes(host) && options.length === 0 ? undefined : redirects;
  };
  const httpsRedirect =
    hasTls &&
    httpsRedirectValue(
      rules.map(({ host }) => host),
      redirectsToHttps,
    );
  const annotations = {
    ...converted,
    ...(httpsRedirect && { [httpsRedirectAnnotation]: httpsRedirect }),
    ...Object.fromEntries(options.map(([option, value]) => [`nginx.ingress.kubernetes.io/${option}`, value])),
  };
  if (!httpsRedirect) delete annotations[httpsRedirectAnnotation];
  const secret = users && {
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: secretName, labels },
    data: { auth: Buffer.from(users).toString("base64") },
  };
  const spec = {
    rules: rules.map(({ fields }) => fields),
    ...(hasTls && !isShared && { tls: [{ hosts: [key], secretName: `${sharedName}-tls` }] }),
  };
  const metadata = { name, labels, ...(Object.keys(annotations).length > 0 && { annotations }) };
  return [...(secret ? [secret] : []), { ...ingress, metadata, spec }];
}
