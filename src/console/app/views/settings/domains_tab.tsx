import type { ComponentChildren } from "preact";
import { retryOnConflict } from "../../../../client/retry_on_conflict.ts";
import { wherryCommand } from "../../../../health/diagnosis/command_text.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import type { Ingress } from "../../../../kinds/networking/ingress.ts";
import { composeProjectLabel } from "../../../../wherry_api/deploy/compose_label.ts";
import { internalCaConfigMap } from "../../../../wherry_api/networking/tls_annotation.ts";
import { applyChange, fetchJson } from "../../api.ts";
import { Card, Command, Failure, TableHead } from "../../components.tsx";
import type { App } from "../../model/apps.ts";
import { type Domain, withoutDomain } from "../../model/settings/domains.ts";
import { Badge, confirmAction, useAction } from "../../ui/index.ts";
import type { AppTabProps } from "../app/tab_props.ts";
import { settingsLinkOf, useSavedFiles } from "../project/saved_files.tsx";
import { AddDomain } from "./add_domain.tsx";
import {
  CertificateNotices,
  type DomainStatus,
  ingressPath,
  routesOf,
  tlsModeOf,
  useDomainStatuses,
  useTlsSecrets,
} from "./certificates.tsx";
import { ManagedNotice, useManagers } from "./managed.tsx";
import { mergePatch } from "./requests.ts";
import { strings } from "./strings.ts";

const { domains: texts } = strings;
const tones = {
  none: "neutral",
  checking: "neutral",
  unknown: "neutral",
  pending: "warning",
  ready: "good",
  failing: "bad",
} as const;
const printCaCommand = wherryCommand(
  ["get", "configmap", internalCaConfigMap.name, "-o", "jsonpath={.data.ca\\.crt}"],
  internalCaConfigMap.namespace,
);

/**
 * A project with settings gets its domains from those, so that its password and allow-list cover them all. They cannot
 * hold a certificate, so a domain with the user's own is added here, unless the project has such a protection.
 */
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
      <DomainsCard namespace={app.namespace} apps={[app]} editLink={editLink} isLoaded={saved.loaded} nowMs={nowMs} />
      {saved.loaded && (
        <AddDomain
          key={`${app.uid} ${hasOwnForm}`}
          isOnlyForOwnCertificate={!hasOwnForm}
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
  /** False until `editLink` is known. */
  readonly isLoaded: boolean;
  readonly nowMs: number;
  readonly children?: ComponentChildren;
}

export function DomainsCard({ namespace, apps, editLink, isLoaded, nowMs, children }: DomainsCardProps) {
  const domains = useDomainStatuses(namespace, apps, nowMs);
  const { run, failure } = useAction();
  // The saved files are in a Secret, so a user who may not read Secrets gets no `editLink` even if they exist.
  const mayReadSecrets = useTlsSecrets(namespace).loaded;
  const mayHaveSettings = editLink !== undefined || !isLoaded || !mayReadSecrets;
  const isSetting = ({ ingress }: Domain) =>
    mayHaveSettings && ingress.metadata.labels?.[composeProjectLabel] !== undefined;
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
                remove={isSetting(domain) ? undefined : () => run(() => removeDomain(routesOf(apps), domain))}
              />
            ))}
          </tbody>
        </table>
      )}
      <CertificateNotices domains={domains} />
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
  readonly state: DomainStatus["state"];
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
