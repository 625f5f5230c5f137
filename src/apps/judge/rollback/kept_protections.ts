/**
 * Keeps the passwords and allow-lists that a rollback would remove, so that a repair neither opens a domain nor waits
 * for an answer. If the releases route their domains differently, the planner asks instead.
 */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject } from "../../../client/rest/object.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { canonicalJson } from "../../../lib/json/fields.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { httpsRedirectAnnotation } from "../../../wherry_api/networking/https_redirect.ts";
import { tlsAnnotation } from "../../../wherry_api/networking/tls_annotation.ts";
import { everyDomain } from "../../compose/syntax/domain_text.ts";
import type { Bundle } from "../../model/bundle.ts";
import { backendRoutesOf } from "../../model/objects/exposure.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { definitionIn, readNewestContent } from "../../model/settings/stored_definition.ts";
import { withSettings } from "./kept_settings.ts";

type ByDomain = Readonly<Record<string, string>> | undefined;

export async function withKeptProtections(api: RestClient, id: DeploymentId, bundle: Bundle): Promise<Bundle> {
  const earlier = bundle.definition?.settings;
  const content = earlier && (await readNewestContent(api, id));
  const current = content && definitionIn(content)?.settings;
  if (earlier === undefined || content === undefined || current === undefined) return bundle;
  const { passwords, allowFrom } = current;
  if (!wouldLose(passwords, earlier.passwords) && !wouldLose(allowFrom, earlier.allowFrom)) return bundle;
  const kept = domainObjectsAmong(content.objects.map(anyObject));
  const replaced = domainObjectsAmong(bundle.manifests.map(({ object }) => object));
  const hasSameHttps = current.tls === earlier.tls && current.httpsRedirect === earlier.httpsRedirect;
  if (!hasSameHttps || routingOf(kept) !== routingOf(replaced)) return bundle;
  const manifests = [
    ...bundle.manifests.filter(({ object }) => !replaced.includes(object)),
    ...kept.map((object) => manifestOf(object, id.namespace)),
  ];
  const note = noteOf`KeptProtections: the domains keep their present passwords and allow-lists, which the earlier release did not have. To remove them, deploy with --no-password or --no-allow-from`;
  return withSettings(api, id, { ...bundle, manifests, notes: [...bundle.notes, note] }, { passwords, allowFrom });
}

const wouldLose = (current: ByDomain, earlier: ByDomain) =>
  Object.keys(current ?? {}).some((domain) => (earlier?.[domain] ?? earlier?.[everyDomain]) === undefined);

/** The Ingresses, and the Secrets with the users of `--password`. */
function domainObjectsAmong(objects: readonly AnyObject[]): AnyObject[] {
  const ingresses = objects.filter(({ kind }) => kind === ingressKind.kind);
  const secretNames = ingresses.map(({ metadata }) => `${metadata?.name}-users`);
  const secrets = objects.filter(
    ({ kind, metadata }) => kind === secretKind.kind && secretNames.includes(String(metadata?.name)),
  );
  return [...secrets, ...ingresses];
}

/** A password under an automatic name also turns HTTPS on. */
const isSetByProtection = (key: string) =>
  /\/(auth-type|auth-secret|allowlist-source-range)$/.test(key) ||
  [tlsAnnotation, httpsRedirectAnnotation].includes(key);

/** Describes what each route does apart from its protection, whichever Ingress has it. */
function routingOf(objects: readonly AnyObject[]): string {
  const routes = objects.flatMap((object) => {
    const annotations = Object.entries(object.metadata?.annotations ?? {}).filter(([key]) => !isSetByProtection(key));
    return backendRoutesOf(object).map((route) => canonicalJson({ ...route, ...Object.fromEntries(annotations) }));
  });
  return routes.sort().join();
}

function manifestOf(stored: AnyObject, namespace: string): Manifest {
  const object = { ...stored, metadata: { ...stored.metadata, namespace } };
  const kind = stored.kind === ingressKind.kind ? ingressKind : secretKind;
  return { source: "settings", kind, namespace, name: String(stored.metadata?.name), object, originalObject: object };
}
