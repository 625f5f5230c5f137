import type { ComponentChildren } from "preact";
import { retryOnConflict } from "../../../../../client/retry_on_conflict.ts";
import type { Event } from "../../../../../kinds/core/event_versions.ts";
import type { Observed } from "../../../../../kinds/kind.ts";
import type { Ingress } from "../../../../../kinds/networking/ingress.ts";
import { composeProjectLabel } from "../../../../../wherry_api/deploy/compose_label.ts";
import {
  internalCaConfigMap,
  tlsAnnotation,
  tlsModes,
  tlsRetryAnnotation,
} from "../../../../../wherry_api/networking/tls_annotation.ts";
import {
  type CertificateStatus,
  certificateStatus,
  tlsSecretName,
} from "../../../../diagnosis/app_settings/certificate_status.ts";
import { tlsSecretSelector } from "../../../../diagnosis/causes/ingress_causes.ts";
import { wherryCommand } from "../../../../diagnosis/command_text.ts";
import { applyChange, fetchJson } from "../../api.ts";
import { Card, Command, Failure, TableHead } from "../../components.tsx";
import { useLiveObjects } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import { pathOf } from "../../model/paths.ts";
import { type Domain, domainsOf, withoutDomain } from "../../model/settings/domains.ts";
import { Badge, confirmAction, Notice, useAction } from "../../ui/index.ts";
import type { AppTabProps } from "../app/tab_props.ts";
import { settingsLinkOf, useSavedFiles } from "../project/saved_files.tsx";
import { AddDomain } from "./add_domain.tsx";
import { ManagedNotice, useManagers } from "./managed.tsx";
import { mergePatch } from "./requests.ts";
import { strings } from "./strings.ts";

const { domains: texts } = strings;
const tones = { none: "neutral", pending: "warning", ready: "good", failing: "bad" } as const;
const tlsModeOf = ({ metadata }: Observed<Ingress>) =>
  tlsModes.find((mode) => mode === metadata.annotations?.[tlsAnnotation]);
const ingressPath = ({ metadata }: Observed<Ingress>) =>
  pathOf("networking.k8s.io/v1", "ingresses", metadata.namespace, metadata.name);
const printCaCommand = wherryCommand(
  ["get", "configmap", internalCaConfigMap.name, "-o", "jsonpath={.data.ca\\.crt}"],
  internalCaConfigMap.namespace,
);

const useTlsSecrets = (namespace: string) =>
  useLiveObjects<Pick<App, "metadata">>(
    `${pathOf("v1", "secrets", namespace)}?fieldSelector=${encodeURIComponent(tlsSecretSelector)}`,
    "metadata",
  );

/** A project with settings gets its domains only from those, so that its password and allow-list cover them all. */
export function DomainsTab({ app, cluster, nowMs }: AppTabProps) {
  const secrets = useTlsSecrets(app.namespace);
  const managers = useManagers(app);
  const { project: name, source } = managers;
  const project = name === undefined ? undefined : { namespace: app.namespace, name };
  const saved = useSavedFiles(project, true, "");
  const editLink = project && settingsLinkOf(project, "domains", source, saved.files);
  const hasOwnForm = editLink === undefined && saved.loaded;
  return (
    <>
      {hasOwnForm && <ManagedNotice {...managers} project={undefined} />}
      <DomainsCard namespace={app.namespace} apps={[app]} editLink={editLink} nowMs={nowMs} />
      {hasOwnForm && (
        <AddDomain
          key={app.uid}
          app={app}
          cluster={cluster}
          secretNames={secrets.items.map(({ metadata }) => metadata.name ?? "")}
        />
      )}
    </>
  );
}

interface DomainsCardProps {
  readonly namespace: string;
  readonly apps: readonly App[];
  /** The form for the app's settings, if it has any. */
  readonly editLink: string | undefined;
  readonly nowMs: number;
  readonly children?: ComponentChildren;
}

export function DomainsCard({ namespace, apps, editLink, nowMs, children }: DomainsCardProps) {
  const events = useLiveObjects<Observed<Event>>(pathOf("v1", "events", namespace));
  const secrets = useTlsSecrets(namespace);
  const { run, failure } = useAction();
  const routed = {
    services: apps.flatMap(({ services }) => services),
    ingresses: [...new Set(apps.flatMap(({ ingresses }) => ingresses))],
  };
  const siblingHosts = domainsOf(routed).map(({ host }) => host);
  const domains = domainsOf(routed).map((domain) => {
    const name = tlsSecretName(domain.ingress, domain.host);
    // `secret` is null if the Secret does not exist, and undefined if the Secrets have not been loaded.
    const secret = secrets.loaded
      ? (secrets.items.find(({ metadata }) => metadata.name === name)?.metadata ?? null)
      : undefined;
    const status = certificateStatus({ ...domain, siblingHosts, events: events.items, secret, nowMs });
    const reason = status.state === "failing" ? status.reason : undefined;
    const waits = events.items.some((event) => event.reason === "CertificateWaits" && event.message === reason);
    const key = `${domain.ingress.metadata.uid} ${domain.host}`;
    return { ...domain, key, reason, state: waits ? ("pending" as const) : status.state };
  });
  const retryIssuance = ({ ingress }: Domain) =>
    mergePatch(ingressPath(ingress), { metadata: { annotations: { [tlsRetryAnnotation]: `${Date.now()}` } } });
  const isSetting = ({ ingress }: Domain) =>
    editLink !== undefined && ingress.metadata.labels?.[composeProjectLabel] !== undefined;
  const editButton = editLink && (
    <a class="button" href={editLink}>
      {domains.length === 0 ? texts.addTitle : texts.edit}
    </a>
  );
  return (
    <Card title={texts.title} actions={editButton}>
      {domains.length === 0 ? (
        <p>{texts.none}</p>
      ) : (
        <table class="domains">
          <TableHead names={[...Object.values(texts.columns), ""]} />
          <tbody>
            {domains.map((domain) => (
              <DomainRow
                key={domain.key}
                domain={domain}
                state={domain.state}
                isSeparate={editLink !== undefined && !isSetting(domain)}
                remove={isSetting(domain) ? undefined : () => run(() => removeDomain(routed, domain))}
              />
            ))}
          </tbody>
        </table>
      )}
      {domains.map(({ key, state, reason, ...domain }) => {
        const isAutomatic = tlsModeOf(domain.ingress) === "auto";
        if (reason === undefined && !(state === "pending" && isAutomatic)) return null;
        const records = addressesOf(domain.ingress).map((address) => `${domain.host} ${texts.dnsRecord(address)}`);
        return (
          <Notice key={key} tone={state === "failing" ? "bad" : "warning"}>
            <p>
              <b>{(state === "failing" ? texts.failing : texts.pending)(domain.host)}</b> {reason ?? texts.waitsForDns}
            </p>
            {isAutomatic && state === "pending" && records.length > 0 && (
              <p>
                {texts.createRecord} <code>{records.join(", ")}</code>
              </p>
            )}
            {isAutomatic && reason !== undefined && (
              <button type="button" onClick={() => run(() => retryIssuance(domain))}>
                {texts.retry}
              </button>
            )}
          </Notice>
        );
      })}
      <Failure failure={failure} />
      {domains.length > 0 && <p class="quiet footnote">{texts.dnsHint}</p>}
      {domains.some(({ ingress }) => tlsModeOf(ingress) === "internal") && (
        <details class="footnote">
          <summary>{texts.trustCaHint}</summary>
          <Command line={printCaCommand} />
        </details>
      )}
      {children}
    </Card>
  );
}

/** A Compose service's "-image-port" Service has a placeholder for the port. */
const backendText = (service: Domain["paths"][number]["backend"]["service"]) =>
  /^(.+)-image-port$/.exec(service?.name ?? "")?.[1] ??
  `${service?.name}:${service?.port?.name || service?.port?.number}`;

const addressesOf = ({ status }: Observed<Ingress>) =>
  status?.loadBalancer?.ingress?.flatMap(({ ip }) => ip ?? []) ?? [];

interface DomainRowProps {
  readonly domain: Domain;
  readonly state: CertificateStatus["state"];
  /** True if the app has settings, and the domain is not among them. */
  readonly isSeparate: boolean;
  readonly remove: (() => void) | undefined;
}

function DomainRow({ domain: { host, ingress, paths }, state, isSeparate, remove }: DomainRowProps) {
  const addresses = addressesOf(ingress);
  const option = (name: string) => ingress.metadata.annotations?.[`nginx.ingress.kubernetes.io/${name}`];
  const redirect = option("permanent-redirect")?.replace(/^\S*?:\/\/|\$request_uri$/g, "");
  const ranges = option("allowlist-source-range");
  return (
    <tr>
      <td>
        {host.startsWith("*") ? (
          host
        ) : (
          <a href={`${state === "none" ? "http" : "https"}://${host}`} target="_blank" rel="noreferrer">
            {host}
          </a>
        )}
        {option("auth-type") && <small>{texts.hasPassword}</small>}
        {ranges && <small>{texts.onlyFrom(ranges)}</small>}
        {isSeparate && <small>{texts.separate}</small>}
      </td>
      <td data-name={texts.columns.backend}>
        <div>
          {redirect && texts.redirectsTo(redirect)}
          {!redirect &&
            paths.map(({ path = "/", backend: { service } }) => (
              <div key={path}>
                {backendText(service)} {path !== "/" && <span class="quiet">{path}</span>}
              </div>
            ))}
        </div>
      </td>
      <td data-name={texts.columns.certificate}>
        <span role="status">
          <Badge tone={tones[state]}>{texts.states[state]}</Badge>{" "}
          {state !== "none" && <span class="quiet">{texts.issuers[tlsModeOf(ingress) ?? "own"]}</span>}
        </span>
      </td>
      <td data-name={texts.columns.dns}>
        <div>
          {addresses.length === 0 && <span class="quiet">{texts.noAddress}</span>}
          {addresses.map((address) => (
            <div key={address} class="mono">
              {texts.dnsRecord(address)}
            </div>
          ))}
        </div>
      </td>
      <td>
        {remove && (
          <button type="button" class="quiet danger" aria-label={`${texts.remove} ${host}`} onClick={remove}>
            {texts.remove}
          </button>
        )}
      </td>
    </tr>
  );
}

async function removeDomain(app: Pick<App, "services">, { host, ingress }: Domain): Promise<void> {
  if (!(await confirmAction({ title: texts.removeTitle(host), text: texts.removeText, confirmLabel: texts.remove })))
    return;
  const path = ingressPath(ingress);
  await retryOnConflict(async () => {
    const latest = await fetchJson<Observed<Ingress>>(path);
    const { uid, resourceVersion } = latest.metadata;
    const spec = withoutDomain(app, latest, host);
    if (spec !== undefined) return mergePatch(path, { metadata: { resourceVersion }, spec });
    // The Ingress serves nothing else, so delete it.
    const body = { apiVersion: "v1", kind: "DeleteOptions", preconditions: { uid, resourceVersion } };
    return applyChange({ method: "DELETE", path, contentType: "application/json", body });
  });
}
