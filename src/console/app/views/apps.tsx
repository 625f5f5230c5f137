import { useState } from "preact/hooks";
import { stateText } from "../../../apps/sources/source_text.ts";
import { projectOf } from "../../../health/diagnosis/project_of.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { AppStatus, Search, useShowMore } from "../components.tsx";
import { ForkBadge } from "../fork_badge.tsx";
import { linkTo } from "../hooks.ts";
import type { Address } from "../model/addresses.ts";
import type { App } from "../model/apps.ts";
import { cpuPercentText, type Usage } from "../model/metrics/usage.ts";
import { type OriginCandidates, originOf } from "../model/origins.ts";
import { type Project, projectsOf } from "../model/projects.ts";
import { useOrigins } from "../origins.ts";
import { useAppUsage } from "../pod_usage.ts";
import { strings } from "../strings.ts";
import { Badge, Empty, Icon, PageHeader } from "../ui/index.ts";
import type { ViewProps } from "../view_props.ts";

const { apps: texts } = strings;
export const linkToApp = ({ namespace, typeName, name }: App, ...tab: readonly string[]) =>
  linkTo("app", namespace, typeName, name, ...tab);

export const reasonOf = ({ status }: App) => status.reason?.replace(/^\d+ of \d+ pods ready: /, "");

export function Apps({ cluster, namespace }: ViewProps) {
  const [filter, setFilter] = useState("");
  const usageOf = useAppUsage(namespace);
  const origins = useOrigins(namespace);
  const matching = cluster.apps.filter((app) => searchTextOf(app).includes(filter.trim().toLowerCase()));
  const [visibleApps, showMoreButton] = useShowMore(
    projectsOf(matching).flatMap(({ apps }) => apps),
    100,
  );
  const hasApps = cluster.apps.length > 0;
  return (
    <>
      <PageHeader title={texts.title}>
        {hasApps && <Search label={texts.filter} value={filter} onChange={setFilter} />}
      </PageHeader>
      {!cluster.loaded && <p class="loading">{strings.loading}</p>}
      {cluster.loaded && !hasApps && cluster.failure === undefined && <NoApps />}
      {hasApps && matching.length === 0 && <Empty icon="search" title={texts.noMatch} />}
      {projectsOf(visibleApps).map((project) => (
        <section key={project.key} class="card project">
          <ProjectHeader project={project} origins={origins} />
          <AppTable apps={project.apps} origins={origins} usageOf={usageOf} />
        </section>
      ))}
      {showMoreButton}
    </>
  );
}

interface AppTableProps {
  readonly apps: readonly App[];
  readonly origins: OriginCandidates;
  readonly usageOf: (app: App) => Usage | undefined;
  readonly nameTitle?: string;
}

export function AppTable({ apps, origins, usageOf, nameTitle = texts.name }: AppTableProps) {
  return (
    <table class="apps">
      <thead>
        <tr>
          {[nameTitle, strings.app.status, texts.address, texts.cpu, texts.memory].map((name, index) => (
            <th key={name} class={index > 2 ? "number" : undefined}>
              {name}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {apps.map((app) => (
          <Row key={app.uid} app={app} usage={usageOf(app)} isOrphan={originOf(origins, app).isOrphan} />
        ))}
      </tbody>
    </table>
  );
}

function searchTextOf(app: App): string {
  const { name, namespace, images, addresses } = app;
  return [name, namespace, projectOf(app).name, ...images, ...addresses.map(({ text }) => text)]
    .join(" ")
    .toLowerCase();
}

function ProjectHeader({ project, origins }: { readonly project: Project; readonly origins?: OriginCandidates }) {
  const { name, namespace, origin, apps } = project;
  const sources = new Set(apps.flatMap((app) => (origins && originOf(origins, app).source) ?? []));
  return (
    <div class="project-header">
      <h2>
        <a href={linkTo("project", namespace, name)}>{name}</a>
      </h2>
      <ForkBadge namespace={namespace} />
      <Badge tone="neutral">{texts.projectTypes[origin]}</Badge>
      {name !== namespace && <small>{texts.inNamespace(namespace)}</small>}
      {[...sources].map((source) => (
        <a key={source.name} href={linkTo("sources", source.name)}>
          <Icon name="git" /> {source.name} <small>{stateText(source)}</small>
        </a>
      ))}
    </div>
  );
}

interface RowProps {
  readonly app: App;
  readonly usage: Usage | undefined;
  /** True if the app was removed from the deployed files but still exists in the cluster. */
  readonly isOrphan: boolean;
}

function Row({ app, usage, isOrphan }: RowProps) {
  return (
    <tr>
      <td>
        <a href={linkToApp(app)}>{app.name}</a> {isOrphan && <Badge tone="warning">{texts.removedFromFile}</Badge>}
        <small>{app.images.join(", ")}</small>
      </td>
      <td>
        <AppStatus app={app} /> {app.wanted > 0 && <span class="quiet">{`${app.ready}/${app.wanted}`}</span>}
        {app.status.reason && <small class="reason">{reasonOf(app)}</small>}
      </td>
      <td>
        {app.addresses.slice(0, app.addresses[1]?.isInternal ? 1 : 2).map((address) => (
          <AddressLink key={address.text} address={address} />
        ))}
      </td>
      <td class="number">{usage && cpuPercentText(usage.cpuMilli)}</td>
      <td class="number">{usage && formatBytes(usage.memoryBytes)}</td>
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

const [maxProjects, maxApps] = [9, 5];

/** The project summary cards on the overview page. */
export function ProjectCards({ apps }: { readonly apps: readonly App[] }) {
  const projects = projectsOf(apps);
  return (
    <div class="projects">
      {projects.slice(0, maxProjects).map((project) => (
        <section key={project.key} class="card">
          <ProjectHeader project={project} />
          {project.apps.slice(0, maxApps).map((app) => (
            <a key={app.uid} href={linkToApp(app)}>
              <span>{app.name}</span> <AppStatus app={app} />
            </a>
          ))}
          {project.apps.length > maxApps && (
            <a class="quiet" href={linkTo("apps")}>
              {texts.moreApps(project.apps.length - maxApps)}
            </a>
          )}
        </section>
      ))}
      {projects.length > maxProjects && <a href={linkTo("apps")}>{texts.allProjects(projects.length)}</a>}
    </div>
  );
}

export function NoApps() {
  return (
    <Empty icon="deploy" title={texts.emptyTitle}>
      <p>{texts.emptyHint}</p>
      <div class="buttons">
        {(["file", "image", "git"] as const).map((method) => (
          <a key={method} class={method === "file" ? "button primary" : "button"} href={linkTo("deploy", method)}>
            <Icon name={method} />
            {texts.deployMethods[method]}
          </a>
        ))}
      </div>
    </Empty>
  );
}
