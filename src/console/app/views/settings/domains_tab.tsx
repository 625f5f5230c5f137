import type { ComponentChildren } from "preact";
import { declaredRoute } from "../../../../apps/compose/project/coolify.ts";
import { retryOnConflict } from "../../../../client/retry_on_conflict.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import type { Ingress } from "../../../../kinds/networking/ingress.ts";
import { hidden } from "../../../../wherry_api/access/names.ts";
import { composeProjectLabel } from "../../../../wherry_api/deploy/compose_label.ts";
import type { RelayWording } from "../../../../wherry_api/networking/relay_check.ts";
import { applyChange, fetchJson } from "../../api.ts";
import { Card, Command, Failure } from "../../components.tsx";
import type { App } from "../../model/apps.ts";
import { originOf } from "../../model/origins.ts";
import { type Domain, withoutDomain } from "../../model/settings/domains.ts";
import { useOrigins } from "../../origins.ts";
import { Badge, confirmAction, useAction } from "../../ui/index.ts";
import type { AppTabProps } from "../app/tab_props.ts";
import { DomainButtons, domainRows } from "../app_settings/domains.tsx";
import type { Editor } from "../app_settings/editor.ts";
import { type Row, Rows } from "../app_settings/rows.tsx";
import { strings as appSettingsStrings } from "../app_settings/strings.ts";
import { RelayMark, useRelayed } from "../relayed.tsx";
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
import { HelmNotice } from "./managed.tsx";
import { mergePatch } from "./requests.ts";
import { strings } from "./strings.ts";

const { domains: texts } = strings;
const tones = {
  none: "neutral",
  checking: "neutral",
  pending: "warning",
  ready: "good",
  failing: "bad",
} as const;
const printCaCommand = "wherry certificate authority";

/** The Domains tab of a plain workload. */
export function DomainsTab({ app, cluster, nowMs }: AppTabProps) {
  const secrets = useTlsSecrets(app.namespace);
  return (
    <>
      <HelmNotice app={app} />
      <DomainsCard namespace={app.namespace} apps={[app]} hasSettings={false} canEdit nowMs={nowMs} />
      <AddDomain
        key={app.uid}
        app={app}
        cluster={cluster}
        secretNames={secrets.items.map(({ metadata }) => metadata.name ?? "")}
      />
    </>
  );
}

interface DomainsCardProps {
  readonly namespace: string;
  readonly apps: readonly App[];
  /** Whether the app has settings, which its domains normally come from. */
  readonly hasSettings: boolean;
  readonly canEdit: boolean;
  /** Adds the domains of the settings, also those that are not deployed yet, and their buttons. */
  readonly editor?: Editor | undefined;
  readonly nowMs: number;
  readonly children?: ComponentChildren;
}

export function DomainsCard({ namespace, apps, hasSettings, canEdit, editor, nowMs, children }: DomainsCardProps) {
  const domains = useDomainStatuses(namespace, apps, nowMs);
  const { run, failure } = useAction();
  const relayed = useRelayed(namespace);
  const origins = useOrigins(namespace);
  // The next deploy would bring such a domain back.
  const isDeployed = ({ ingress: { metadata } }: Domain) => {
    const { source, record } = originOf(origins, { kind: "Ingress", namespace, name: metadata.name });
    return (metadata.labels?.[composeProjectLabel] ?? source ?? record) !== undefined;
  };
  const variablesOf = ({ ingress }: Domain) =>
    apps
      .filter(({ ingresses }) => ingresses.some(({ metadata }) => metadata.uid === ingress.metadata.uid))
      .flatMap(({ template }) => template.containers)
      .flatMap(({ name: service, env = [] }) => env.filter(({ name }) => declaredRoute(service, name, null, true)))
      .map(({ name }) => name);
  const served = domains.map(({ host }) => host);
  const settingRows = editor ? domainRows(editor, served) : [];
  const isSetting = (domain: Domain) => isDeployed(domain) && settingRows.some(({ name }) => name === domain.host);
  const rows: Row[] = [
    ...settingRows.map((row) => {
      const live = domains.find((domain) => domain.host === row.name && isSetting(domain));
      return { ...(live && statusOf(live, relayed)), ...row };
    }),
    ...domains
      .filter((domain) => !isSetting(domain))
      .map((domain) => ({
        ...statusOf(domain, relayed),
        key: domain.key,
        name: domain.host,
        detail: [
          ...detailsOf(domain),
          isDeployed(domain) ? editor && texts.inFiles(variablesOf(domain)) : hasSettings && texts.separate,
        ]
          .filter(Boolean)
          .join(" · "),
        remove: isDeployed(domain) || !canEdit ? undefined : () => run(() => removeDomain(routesOf(apps), domain)),
      })),
  ];
  const local = domains.filter(({ host }) => !relayed[host]);
  const addresses = [...new Set(local.flatMap(({ ingress }) => addressesOf(ingress)))];
  const hints = new Set(served.flatMap((host) => relayed[host]?.advice ?? []));
  if (local.length > 0)
    hints.add(addresses.length > 0 ? texts.dnsHint(addresses, local.length < domains.length) : texts.noAddress);
  return (
    <Card title={texts.title} actions={editor && <DomainButtons editor={editor} served={served} />}>
      <Rows rows={rows} editor={editor} empty={editor ? appSettingsStrings.domains.none : texts.none} />
      <CertificateNotices domains={domains} canRetry={canEdit} />
      <Failure failure={failure} />
      {[...hints].map((hint) => (
        <p key={hint} class="quiet footnote">
          {hint}
        </p>
      ))}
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
function routeText({ path = "/", backend: { service } }: Domain["paths"][number]): string {
  const { name = "", port } = service ?? {};
  const own = /^(.+)-image-port$/.exec(name)?.[1];
  const text = appSettingsStrings.domains.route(own ?? name, own ? "" : `${port?.name || port?.number}`);
  return path === "/" ? text : `${text} at ${path}`;
}

const addressesOf = ({ status }: Observed<Ingress>) =>
  status?.loadBalancer?.ingress?.flatMap(({ ip }) => ip ?? []) ?? [];

function detailsOf({ ingress, paths }: Domain) {
  const option = (name: string) => ingress.metadata.annotations?.[`nginx.ingress.kubernetes.io/${name}`];
  const redirect = option("permanent-redirect")?.replace(/^\S*?:\/\/|\$request_uri$/g, "");
  const ranges = option("allowlist-source-range");
  return [
    ...(redirect
      ? [redirect === hidden ? texts.redirects : appSettingsStrings.domains.redirectsTo(redirect)]
      : paths.map(routeText)),
    option("auth-type") && texts.hasPassword,
    ranges && (ranges === hidden ? texts.isLimited : texts.onlyFrom(ranges)),
  ];
}

/** The parts of a row that only a served domain has: its link and its certificate. */
const statusOf = ({ host, ingress, state }: DomainStatus, relayed: RelayWording): Pick<Row, "title" | "status"> => ({
  title: host.startsWith("*") ? (
    host
  ) : (
    <a href={`${state === "none" ? "http" : "https"}://${host}`} target="_blank" rel="noreferrer">
      {host}
    </a>
  ),
  status: (
    <>
      <RelayMark relayed={relayed} address={{ text: host }} />{" "}
      {state !== "none" && <span class="quiet">{texts.issuers[tlsModeOf(ingress) ?? "own"]}</span>}{" "}
      {state !== "unknown" && <Badge tone={tones[state]}>{texts.states[state]}</Badge>}
    </>
  ),
});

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
