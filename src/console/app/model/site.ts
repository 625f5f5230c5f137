/** Says whether an app's site answers, from its services' health and the checks of its domains. Pure. */
import { type DomainCheck, isFailedCheck } from "../../../wherry_api/networking/checks.ts";
import type { Address } from "./addresses.ts";
import type { App } from "./apps.ts";
import { type Verdict, verdictOf } from "./verdict.ts";

export interface SiteAddress extends Address {
  /** Undefined if nothing is known, as for a published port. */
  readonly answer: "ok" | "error" | "none" | undefined;
  readonly status: number | undefined;
}

export interface Site {
  readonly state: Verdict | "checking";
  /** The addresses that visitors use, without those that only redirect. */
  readonly addresses: readonly SiteAddress[];
}

/** A problem is reported at once, and success only if `isHealthKnown`. */
export function siteOf(
  apps: readonly Pick<App, "namespace" | "kind" | "status" | "addresses" | "services" | "ingresses">[],
  checks: readonly DomainCheck[] | undefined,
  isHealthKnown: boolean,
): Site {
  const all = apps.flatMap(({ namespace, services, ingresses, addresses }) => {
    const redirects = ingresses
      .filter(({ metadata }) => metadata.annotations?.["nginx.ingress.kubernetes.io/permanent-redirect"])
      .flatMap(({ spec }) => spec.rules?.map(({ host }) => host) ?? []);
    const own = (checks ?? []).filter(
      ({ service, result }) =>
        result !== "notChecked" &&
        service?.namespace === namespace &&
        services.some(({ metadata }) => metadata.name === service.name),
    );
    return addresses.flatMap((address): SiteAddress[] => {
      const host = address.text.split("/")[2];
      if (address.isInternal || (host !== undefined && redirects.includes(host))) return [];
      const ofHost = own.filter((check) => check.host === host);
      const check = ofHost.find(isFailedCheck) ?? ofHost[0];
      const answer = check && (check.result === "answered" ? "ok" : check.result === "serverError" ? "error" : "none");
      return [{ ...address, answer, status: check?.status }];
    });
  });
  const addresses = [...new Map(all.map((address) => [address.text, address])).values()];
  const verdict = verdictOf(apps);
  return { state: verdict === "running" && !isHealthKnown ? "checking" : verdict, addresses };
}

/** Returns an image's name and tag, such as "postgres:17". A tag that is a hash or is long says nothing to an owner. */
export function imageLabel(image: string): string | undefined {
  const label = image.replace(/@.*/, "").replace(/.*\//, "");
  return label.length > 32 || /[0-9a-f]{12}/.test(label) ? undefined : label;
}
