import { retryOnConflict } from "../../../../../client/retry_on_conflict.ts";
import type { Event } from "../../../../../kinds/core/event_versions.ts";
import type { Observed } from "../../../../../kinds/kind.ts";
import type { Ingress } from "../../../../../kinds/networking/ingress.ts";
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
import { linkTo, useLiveObjects } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import { pathOf } from "../../model/paths.ts";
import { type Domain, domainsOf, withoutDomain } from "../../model/settings/domains.ts";
import { Badge, confirmAction, Empty, Notice, useAction } from "../../ui/index.ts";
import type { AppTabProps } from "../app/tab_props.ts";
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

export function DomainsTab({ app, cluster, nowMs }: AppTabProps) {
  const events = useLiveObjects<Observed<Event>>(pathOf("v1", "events", app.namespace));
  const secrets = useLiveObjects<Pick<App, "metadata">>(
    `${pathOf("v1", "secrets", app.namespace)}?fieldSelector=${encodeURIComponent(tlsSecretSelector)}`,
    "metadata",
  );
  const managers = useManagers(app);
  const { run, failure } = useAction();
  const siblingHosts = domainsOf(app).map(({ host }) => host);
  const domains = domainsOf(app).map((domain) => {
    const name = tlsSecretName(domain.ingress, domain.host);
    // `secret` is null if the Secret does not exist, and undefined if the Secrets have not been loaded.
    const secret = secrets.loaded
      ? (secrets.items.find(({ metadata }) => metadata.name === name)?.metadata ?? null)
      : undefined;
    return { ...domain, status: certificateStatus({ ...domain, siblingHosts, events: events.items, secret, nowMs }) };
  });
  const retryIssuance = ({ ingress }: Domain) =>
    mergePatch(ingressPath(ingress), { metadata: { annotations: { [tlsRetryAnnotation]: `${Date.now()}` } } });
  return (
    <>
      <ManagedNotice {...managers} project={undefined} />
      <Card title={texts.title}>
        {domains.length === 0 ? (
          <Empty icon="globe" title={texts.none}>
            <p>{texts.noneHint}</p>
          </Empty>
        ) : (
          <table class="domains">
            <TableHead names={[...Object.values(texts.columns), texts.actions]} />
            <tbody>
              {domains.map((domain) => (
                <DomainRow
                  key={`${domain.ingress.metadata.uid} ${domain.host}`}
                  {...domain}
                  remove={() => run(() => removeDomain(app, domain))}
                />
              ))}
            </tbody>
          </table>
        )}
        {domains.map(({ status, ...domain }) =>
          status.state === "failing" ? (
            <Notice key={`${domain.ingress.metadata.uid} ${domain.host}`} tone="bad">
              <p>
                <b>{texts.failing(domain.host)}</b> {status.reason}
              </p>
              {tlsModeOf(domain.ingress) === "auto" && (
                <button type="button" onClick={() => run(() => retryIssuance(domain))}>
                  {texts.retry}
                </button>
              )}
            </Notice>
          ) : null,
        )}
        <Failure failure={failure} />
        {domains.length > 0 && <p class="quiet footnote">{texts.dnsHint}</p>}
        {domains.some(({ ingress }) => tlsModeOf(ingress) === "internal") && (
          <>
            <p class="quiet footnote">{texts.trustCaHint}</p>
            <Command line={printCaCommand} />
          </>
        )}
      </Card>
      {managers.project !== undefined && (
        <Notice tone="info">
          {texts.projectHint} <a href={linkTo("project", app.namespace, managers.project)}>{managers.project}</a>.
        </Notice>
      )}
      <AddDomain
        key={app.uid}
        app={app}
        cluster={cluster}
        secretNames={secrets.items.map(({ metadata }) => metadata.name ?? "")}
      />
    </>
  );
}

function DomainRow({
  host,
  ingress,
  paths,
  status: { state },
  remove,
}: Domain & { readonly status: CertificateStatus; readonly remove: () => void }) {
  const addresses = ingress.status?.loadBalancer?.ingress?.flatMap(({ ip }) => ip ?? []) ?? [];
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
      </td>
      <td data-name={texts.columns.backend}>
        <div>
          {paths.map(({ path = "/", backend: { service } }) => (
            <div key={path}>
              {service?.name}:{service?.port?.name || service?.port?.number}{" "}
              {path !== "/" && <span class="quiet">{path}</span>}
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
        <button type="button" class="quiet danger" aria-label={`${texts.remove} ${host}`} onClick={remove}>
          {texts.remove}
        </button>
      </td>
    </tr>
  );
}

async function removeDomain(app: App, { host, ingress }: Domain): Promise<void> {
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
