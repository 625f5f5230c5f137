/** Keeps passwords off plain HTTP under automatic names. See "Domains" in ../model/settings/DESIGN.md. */
import type { RestClient } from "../../client/rest/api_connection.ts";
import type { AnyObject } from "../../client/rest/object.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { accessRestrictionTypes } from "../../wherry_api/networking/access_restrictions.ts";
import { addressInHost } from "../../wherry_api/networking/apps_domain.ts";
import { httpsRedirectAnnotation, withHttpsOnly } from "../../wherry_api/networking/https_redirect.ts";
import { tlsAnnotation } from "../../wherry_api/networking/tls_annotation.ts";
import { templateFileOf } from "../compose/project/header.ts";
import type { ReadResult } from "../model/deploy_input.ts";
import { domainsOf } from "../model/objects/exposure.ts";
import { readAppsDomain } from "../model/settings/auto_host.ts";
import type { AppDefinition } from "../model/settings/definition.ts";

const hasLogin = (object: AnyObject) => accessRestrictionTypes(object.metadata?.annotations).includes("login");
const isAddressName = (host: string) => addressInHost(host) !== undefined;

/** Serves each automatic name that has a password only over HTTPS. An app from a template has a login of its own. */
export async function withLoginsOverHttps<Read extends ReadResult>(
  api: RestClient,
  read: Read,
  { files, settings }: AppDefinition,
): Promise<Read> {
  if (read.project === undefined) return read;
  const isTemplate = templateFileOf(files) !== undefined;
  const hasAppLogin = isTemplate && settings.httpsRedirect !== "off";
  const needsAppsDomain = read.objects.some(
    ({ object }) => hasLogin(object) && !domainsOf(object).every(isAddressName),
  );
  const appsDomain = needsAppsDomain ? await readAppsDomain(api) : undefined;
  const parents = [appsDomain?.domain, ...(appsDomain?.former ?? [])];
  const hostsToSecure = (object: AnyObject) =>
    domainsOf(object).filter((host) =>
      isAddressName(host)
        ? hasLogin(object) || hasAppLogin
        : hasLogin(object) && parents.includes(host.replace(/^[^.]+\./, "")),
    );
  const hosts = read.objects.flatMap(({ object }) => hostsToSecure(object));
  if (hosts.length === 0) return read;

  const objects = read.objects.map((one) => {
    const own = hostsToSecure(one.object);
    if (own.length === 0) return one;
    const before = one.object.metadata?.annotations ?? {};
    const annotations = {
      ...before,
      [tlsAnnotation]: before[tlsAnnotation] ?? settings.tls ?? (own.some(isAddressName) ? "internal" : "auto"),
      [httpsRedirectAnnotation]: withHttpsOnly(before[httpsRedirectAnnotation], own),
    };
    return { ...one, object: { ...one.object, metadata: { ...one.object.metadata, annotations } } };
  });
  const notes =
    settings.httpsRedirect === "off"
      ? [
          noteOf`HttpsOnly: --no-https-redirect does not apply to ${[...new Set(hosts)].join(", ")}, because a password never crosses plain HTTP under an automatic name`,
        ]
      : [];
  return { ...read, objects, notes: [...read.notes, ...notes] };
}
