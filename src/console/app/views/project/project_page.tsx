/** The page of an app: #/project/NAMESPACE/NAME/TAB. Without a name, it shows the namespace's first app. */
import type { ComponentType } from "preact";
import { suggestionsFor } from "../../../../lib/suggestions.ts";
import { linkTo } from "../../hooks.ts";
import { lazyView } from "../../lazy.tsx";
import { type Project, projectsOf } from "../../model/projects.ts";
import { strings as sharedStrings } from "../../strings.ts";
import { Empty, Tabs } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { ProjectLogs } from "../app/logs.tsx";
import { useDeletedApps } from "../deleted_apps.tsx";
import { DataTab } from "./data_tab.tsx";
import { DeletedApp } from "./deleted_app.tsx";
import { DomainsTab } from "./domains_tab.tsx";
import { OverviewTab } from "./overview_tab.tsx";
import { ProjectHeader } from "./project_header.tsx";
import { ReleasesTab } from "./releases_tab.tsx";
import { SettingsTab } from "./settings_tab.tsx";
import { ShellTab } from "./shell_tab.tsx";
import { strings } from "./strings.ts";
import { type ProjectTabProps, useProject } from "./use_project.ts";
import { VariablesTab } from "./variables_tab.tsx";

interface Tab {
  readonly name: keyof typeof strings.tabs;
  readonly View: ComponentType<ProjectTabProps>;
  /** Whether the tab waits until it is known how the app can be edited. */
  readonly edits?: true;
}

const overviewTab: Tab = { name: "overview", View: OverviewTab };
const tabs: readonly Tab[] = [
  overviewTab,
  { name: "logs", View: ProjectLogs },
  {
    name: "metrics",
    View: lazyView<ProjectTabProps>(async () => (await import("../app/metrics_tab.tsx")).ProjectMetrics),
  },
  { name: "variables", View: VariablesTab, edits: true },
  { name: "domains", View: DomainsTab, edits: true },
  { name: "releases", View: ReleasesTab },
  { name: "data", View: DataTab },
  { name: "settings", View: SettingsTab, edits: true },
  { name: "shell", View: ShellTab, edits: true },
];

export function ProjectPage(props: ViewProps) {
  const { cluster } = props;
  const [namespace = "", name = ""] = props.routeParams;
  const projects = projectsOf(cluster.apps);
  const project = projects.find((one) => one.namespace === namespace && (one.name === name || name === ""));
  const deletedApps = useDeletedApps(namespace, cluster);
  // Until every list has arrived, an app seems to have no containers or domains.
  if (!cluster.loaded) return <p class="loading">{sharedStrings.loading}</p>;
  if (project !== undefined) return <ProjectView key={project.key} {...props} project={project} />;
  const deleted = deletedApps?.find(({ id }) => id.name === name || name === "");
  if (deleted !== undefined) return <DeletedApp record={deleted} />;
  if (deletedApps === undefined) return <p class="loading">{sharedStrings.loading}</p>;
  const similarNames = [name, ...suggestionsFor(name, new Set(projects.map((one) => one.name)))];
  const similar = projects.filter((one) => similarNames.includes(one.name));
  return (
    <Empty icon="search" title={strings.notFound(name || namespace)}>
      <p>{similar.length > 0 ? strings.didYouMean : strings.notFoundHint}</p>
      <div class="buttons">
        {similar.map((one) => (
          <a key={one.key} class="button primary" href={linkTo("project", one.namespace, one.name)}>
            {one.name}
          </a>
        ))}
        <a class="button" href={linkTo("apps")}>
          {strings.allApps}
        </a>
      </div>
    </Empty>
  );
}

function ProjectView({ routeParams, cluster, nowMs, ...props }: ViewProps & { readonly project: Project }) {
  const [, , tabName, ...params] = routeParams;
  const project = useProject(props.project);
  const shownTabs = tabs.filter(({ name }) => name !== "shell" || project.may.openShell !== false);
  const tab = shownTabs.find(({ name }) => name === tabName) ?? overviewTab;
  return (
    <div class="app-page">
      <ProjectHeader project={project} cluster={cluster} />
      <Tabs
        tabs={shownTabs.map((one) => ({
          title: strings.tabs[one.name],
          href: one === overviewTab ? project.linkTo() : project.linkTo(one.name),
          isCurrent: one === tab,
        }))}
      />
      {tab.edits && !project.isLoaded ? (
        <p class="loading">{sharedStrings.loading}</p>
      ) : (
        <tab.View project={project} params={params} cluster={cluster} nowMs={nowMs} />
      )}
    </div>
  );
}
