/** The state of the certificates of an app's domains. */

import {
  type CertificateStatus,
  certificateStatus,
  tlsSecretName,
} from "../../../../health/diagnosis/app_settings/certificate_status.ts";
import { tlsSecretSelector } from "../../../../health/diagnosis/causes/ingress_causes.ts";
import type { Event } from "../../../../kinds/core/event_versions.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import type { Ingress } from "../../../../kinds/networking/ingress.ts";
import { tlsAnnotation, tlsModes, tlsRetryAnnotation } from "../../../../wherry_api/networking/tls_annotation.ts";
import { Failure } from "../../components.tsx";
import { useLiveObjects } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import { pathOf } from "../../model/paths.ts";
import { type Domain, domainsOf } from "../../model/settings/domains.ts";
import { Notice, useAction } from "../../ui/index.ts";
import { mergePatch } from "./requests.ts";
import { strings } from "./strings.ts";

const { domains: texts } = strings;

export const tlsModeOf = ({ metadata }: Observed<Ingress>) =>
  tlsModes.find((mode) => mode === metadata.annotations?.[tlsAnnotation]);

export const ingressPath = ({ metadata }: Observed<Ingress>) =>
  pathOf("networking.k8s.io/v1", "ingresses", metadata.namespace, metadata.name);

export const useTlsSecrets = (namespace: string) =>
  useLiveObjects<Pick<App, "metadata">>(
    `${pathOf("v1", "secrets", namespace)}?fieldSelector=${encodeURIComponent(tlsSecretSelector)}`,
    "metadata",
  );

export const routesOf = (apps: readonly App[]) => ({
  services: apps.flatMap(({ services }) => services),
  ingresses: [...new Set(apps.flatMap(({ ingresses }) => ingresses))],
});

export interface DomainStatus extends Domain {
  readonly key: string;
  /** "unknown" if the user may not read the certificate's Secret, and no event tells its state. */
  readonly state: CertificateStatus["state"] | "checking" | "unknown";
  readonly reason: string | undefined;
}

export function useDomainStatuses(namespace: string, apps: readonly App[], nowMs: number): DomainStatus[] {
  const events = useLiveObjects<Observed<Event>>(pathOf("v1", "events", namespace));
  const secrets = useTlsSecrets(namespace);
  const isLoading = [events, secrets].some(({ loaded, failure }) => !loaded && failure === undefined);
  const domains = domainsOf(routesOf(apps));
  const siblingHosts = domains.map(({ host }) => host);
  return domains.map((domain) => {
    const name = tlsSecretName(domain.ingress, domain.host);
    // `secret` is null if the Secret does not exist, and undefined if the Secrets have not been loaded.
    const secret = secrets.loaded
      ? (secrets.items.find(({ metadata }) => metadata.name === name)?.metadata ?? null)
      : undefined;
    const status = certificateStatus({ ...domain, siblingHosts, events: events.items, secret, nowMs });
    const reason = status.state === "failing" ? status.reason : undefined;
    const key = `${domain.ingress.metadata.uid} ${domain.host}`;
    if (status.state === "pending" && (isLoading || secret === undefined))
      return { ...domain, key, reason, state: isLoading ? "checking" : "unknown" };
    const waits = events.items.some((event) => event.reason === "CertificateWaits" && event.message === reason);
    return { ...domain, key, reason, state: waits ? "pending" : status.state };
  });
}

interface CertificateNoticesProps {
  readonly domains: readonly DomainStatus[];
  readonly canRetry: boolean | undefined;
}

/** Shows only the cause that the cluster reports, which names the DNS record if that is what is missing. */
export function CertificateNotices({ domains, canRetry }: CertificateNoticesProps) {
  const { run, failure } = useAction();
  const retryIssuance = (ingress: Observed<Ingress>) =>
    mergePatch(ingressPath(ingress), { metadata: { annotations: { [tlsRetryAnnotation]: `${Date.now()}` } } });
  return (
    <>
      {domains.map(({ key, state, reason, host, ingress }) => {
        const isAutomatic = tlsModeOf(ingress) === "auto";
        if (reason === undefined && !(state === "pending" && isAutomatic)) return null;
        return (
          <Notice key={key} tone={state === "failing" ? "bad" : "warning"}>
            <p>
              <b>{(state === "failing" ? texts.failing : texts.pending)(host)}</b> {reason ?? texts.beingOrdered}
            </p>
            {canRetry && isAutomatic && reason !== undefined && (
              <button type="button" onClick={() => run(() => retryIssuance(ingress))}>
                {texts.retry}
              </button>
            )}
          </Notice>
        );
      })}
      <Failure failure={failure} />
    </>
  );
}
