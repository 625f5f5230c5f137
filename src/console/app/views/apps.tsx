/** The list of apps, and its short form on the overview. */

import type { ComponentChildren, ComponentType } from "preact";
import { useState } from "preact/hooks";
import { stateText } from "../../../apps/sources/definition/source_text.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { useCluster } from "../cluster.ts";
import { Failure, Search, useShowMore } from "../components.tsx";
import { ForkBadge } from "../fork_badge.tsx";
import { linkTo } from "../hooks.ts";
import type { Address } from "../model/addresses.ts";
import type { App } from "../model/apps.ts";
import { type ListedApp, listedApps } from "../model/listed_apps.ts";
import { cpuPercentText, type Usage } from "../model/metrics/usage.ts";
import { type OriginCandidates, originOf } from "../model/origins.ts";
import { verdictOf } from "../model/verdict.ts";
import { useOrigins } from "../origins.ts";
import { useAppUsage } from "../pod_usage.ts";
import type { OwnApp } from "../scope.ts";
import { strings } from "../strings.ts";
import { Badge, Empty, Icon, PageHeader } from "../ui/index.ts";
import type { ViewProps } from "../view_props.ts";

const { apps: texts } = strings;
export const linkToApp = ({ namespace, typeName, name }: App, ...tab: readonly string[]) =>
  linkTo("app", namespace, typeName, name, ...tab);

export const reasonOf = ({ ownStatus }: App) => ownStatus.fault ?? ownStatus.reason;

interface AppsProps extends ViewProps {
  /** Follows the list. Its code is loaded on demand. */
  readonly Deleted?: ComponentType<ViewProps & { readonly filter: string }>;
}

export const Apps = (props: AppsProps) =>
  props.ownApps ? <OwnApps apps={props.ownApps} nowMs={props.nowMs} /> : <AllApps {...props} />;

function AllApps({ Deleted, ...props }: AppsProps) {
  const { cluster, namespace } = props;
  const [filter, setFilter] = useState("");
  const apps = listedApps(cluster.apps);
  const matching = apps.filter((app) => searchTextOf(app).includes(filter.trim().toLowerCase()));
  const [visibleApps, showMoreButton] = useShowMore(matching, 100);
  return (
    <>
      <PageHeader title={texts.title}>
        {apps.length > 0 && <Search label={texts.filter} value={filter} onChange={setFilter} />}
      </PageHeader>
      {!cluster.loaded && <p class="loading">{strings.loading}</p>}
      {cluster.loaded && apps.length === 0 && cluster.failure === undefined && <NoApps mayDeploy={props.mayDeploy} />}
      {apps.length > 0 && matching.length === 0 && <Empty icon="search" title={texts.noMatch} />}
      {matching.length > 0 && (
        <Table hasUsage>
          <DetailedRows apps={visibleApps} namespace={namespace} />
        </Table>
      )}
      {showMoreButton}
      {Deleted && <Deleted {...props} filter={filter.trim().toLowerCase()} />}
    </>
  );
}

const searchTextOf = ({ name, namespace, services }: ListedApp) =>
  [name, namespace, ...services.flatMap((one) => [one.name, ...one.images, ...one.addresses.map(({ text }) => text)])]
    .join(" ")
    .toLowerCase();

/** The first page of an invited person, who can read only the namespaces of their apps. */
function OwnApps({ apps, nowMs }: { readonly apps: readonly OwnApp[]; readonly nowMs: number }) {
  return (
    <>
      <PageHeader title={texts.ownTitle} />
      {apps.length === 0 ? (
        <Empty icon="lock" title={texts.noOwnApps}>
          <p>{texts.askForInvitation}</p>
        </Empty>
      ) : (
        <Table hasUsage>
          {apps.map((app) => (
            <OwnRow key={`${app.namespace}/${app.name}`} {...app} nowMs={nowMs} />
          ))}
        </Table>
      )}
    </>
  );
}

function OwnRow({ name, namespace, nowMs }: OwnApp & { readonly nowMs: number }) {
  const cluster = useCluster(namespace, nowMs);
  const all = listedApps(cluster.apps);
  const named = all.filter((app) => app.name === name && !app.isPlain);
  // An app from manifests consists of plain workloads.
  const apps = named.length > 0 ? named : all.filter(({ isPlain }) => isPlain);
  if (cluster.loaded && !cluster.failure && apps.length > 0) return <DetailedRows apps={apps} namespace={namespace} />;
  return (
    <tr>
      <td>
        <a href={linkTo("project", namespace, name)}>{name}</a>
      </td>
      <td class="quiet" colSpan={4}>
        {cluster.failure ? <Failure failure={cluster.failure} /> : cluster.loaded ? texts.notDeployed : strings.loading}
      </td>
    </tr>
  );
}

const maxSummaryApps = 10;

export function AppSummary({ apps }: { readonly apps: readonly ListedApp[] }) {
  return (
    <>
      <Table>
        {apps.slice(0, maxSummaryApps).map((app) => (
          <Row key={app.key} app={app} />
        ))}
      </Table>
      {apps.length > maxSummaryApps && (
        <p>
          <a href={linkTo("apps")}>{texts.showAll(apps.length)}</a>
        </p>
      )}
    </>
  );
}

function Table({ hasUsage, children }: { readonly hasUsage?: boolean; readonly children: ComponentChildren }) {
  const names = [texts.name, strings.app.status, texts.address, ...(hasUsage ? [texts.cpu, texts.memory] : [])];
  return (
    <table class="apps">
      <thead>
        <tr>
          {names.map((name, index) => (
            <th key={name} class={index > 2 ? "number" : undefined}>
              {name}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>{children}</tbody>
    </table>
  );
}

function DetailedRows({
  apps,
  namespace,
}: {
  readonly apps: readonly ListedApp[];
  readonly namespace: string | undefined;
}) {
  const usageOf = useAppUsage(namespace);
  const origins = useOrigins(namespace);
  return (
    <>
      {apps.map((app) => {
        const usage = usageOf({ pods: app.services.flatMap(({ pods }) => pods) });
        return (
          <Row key={app.key} app={app} origins={origins}>
            <td class="number">{usage && cpuPercentText(usage.cpuMilli)}</td>
            <td class="number">{usage && <Memory {...usage} />}</td>
          </Row>
        );
      })}
    </>
  );
}

export const Memory = ({ memoryBytes, swapBytes }: Usage) => (
  <>
    {formatBytes(memoryBytes)} {swapBytes > 0 && <small>{texts.swap(formatBytes(swapBytes))}</small>}
  </>
);

const verdictStyles = {
  down: ["bad", "bad"],
  degraded: ["warning", "warning"],
  failed: ["bad", "bad"],
  starting: ["info", "clock"],
  running: ["good", "good"],
  partlyStopped: ["neutral", "pause"],
  stopped: ["neutral", "pause"],
  completed: ["neutral", "check"],
} as const;

interface RowProps {
  readonly app: ListedApp;
  /** Absent on the overview, whose findings have the details. */
  readonly origins?: OriginCandidates;
  readonly children?: ComponentChildren;
}

function Row({ app: { name, namespace, services, isPlain, route }, origins, children }: RowProps) {
  const verdict = verdictOf(services);
  const [tone, icon] = verdictStyles[verdict];
  const failing = origins && services.find(({ status }) => status.reason);
  const source = origins && services.map((one) => originOf(origins, one).source).find(Boolean);
  const all = services.flatMap(({ addresses }) => addresses).filter(({ isInternal }) => !isInternal);
  const addresses = [...new Map(all.map((address) => [address.text, address])).values()];
  const isScheduled = services.every(({ typeName }) => typeName === "cronjob");
  return (
    <tr>
      <td>
        <a href={linkTo(...route)}>{name}</a> <ForkBadge namespace={namespace} />
        {name !== namespace && <small>{texts.inNamespace(namespace)}</small>}
        {origins && isPlain && <small>{services[0]?.images.join(", ")}</small>}
        {source && (
          <small>
            <a href={linkTo("sources", source.name)}>
              <Icon name="git" /> {stateText(source)}
            </a>
          </small>
        )}
      </td>
      <td>
        <Badge tone={tone}>
          <Icon name={icon} />
          {isScheduled && verdict === "running" ? texts.scheduled : texts.verdicts[verdict]}
        </Badge>
        {failing && (
          <small class="reason">
            {services.length > 1 && `${failing.name}: `}
            {reasonOf(failing)}
          </small>
        )}
      </td>
      <td>
        {addresses[0] && <AddressLink address={addresses[0]} />}
        {addresses.length > 1 && <small>{texts.moreAddresses(addresses.length - 1)}</small>}
      </td>
      {children}
    </tr>
  );
}

export function AddressLink({ address: { text, url, isInternal } }: { readonly address: Address }) {
  if (url === undefined) return <span class={isInternal ? "address quiet" : "address"}>{text}</span>;
  return (
    <a class="address" href={url} target="_blank" rel="noreferrer">
      <Icon name={url.startsWith("https:") ? "lock" : "globe"} /> {text}
    </a>
  );
}

export function NoApps({ mayDeploy = true }: Partial<Pick<ViewProps, "mayDeploy">>) {
  if (!mayDeploy) return <Empty icon="deploy" title={texts.emptyTitle} />;
  return (
    <Empty icon="deploy" title={texts.emptyTitle}>
      <p>{texts.emptyHint}</p>
      <div class="buttons">
        {(["template", "image", "file", "git"] as const).map((method) => (
          <a key={method} class={method === "template" ? "button primary" : "button"} href={linkTo("deploy", method)}>
            <Icon name={method === "template" ? "apps" : method} />
            {texts.deployMethods[method]}
          </a>
        ))}
      </div>
    </Empty>
  );
}
