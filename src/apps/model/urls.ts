import type { AnyObject } from "../../client/rest/object.ts";
import { listAt } from "../../lib/record.ts";
import { urlOfHost } from "../../wherry_api/networking/apps_domain.ts";
import { tlsAnnotation } from "../../wherry_api/networking/tls_annotation.ts";
import type { Bundle } from "./bundle.ts";
import { isClosedByLabels } from "./objects/exposure.ts";
import { ingressRulesOf } from "./objects/fields.ts";
import { isKind } from "./objects/workloads.ts";

const maxUrls = 20;

/** Returns a URL for each hostname of the bundle's Ingresses, or undefined if there is none. */
export function urlsOf({ manifests }: Bundle, { withWildcards = false } = {}): string[] | undefined {
  const ingresses = manifests.flatMap((manifest) => (isKind(manifest, "Ingress") ? [manifest.object] : []));
  const urls = urlsOfIngresses(ingresses, withWildcards);
  return urls.length === 0 ? undefined : urls;
}

export function urlsOfIngresses(ingresses: readonly AnyObject[], withWildcards = true): string[] {
  const urls = ingresses
    .filter((object) => !isClosedByLabels(object))
    .flatMap((object) => {
      const mode = object.metadata?.annotations?.[tlsAnnotation];
      const hasTls = listAt(object, "spec", "tls").length > 0 || mode;
      const hosts = ingressRulesOf(object).map((rule) => String(rule.host || "*"));
      const listed = hosts.filter((host) => (withWildcards ? host !== "*" : !host.includes("*")));
      return listed.map((host) => (mode === "auto" ? urlOfHost(host) : `${hasTls ? "https" : "http"}://${host}`));
    });
  return [...new Set(urls)].slice(0, maxUrls);
}
