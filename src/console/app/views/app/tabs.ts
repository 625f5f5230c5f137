/** The tabs of a workload's page, in the order in which they are displayed. */

import type { ComponentType } from "preact";
import { lazyView } from "../../lazy.tsx";
import type { App } from "../../model/apps.ts";
import { VolumesTab } from "../data/volumes.tsx";
import type { Permissions } from "../project/use_project.ts";
import { DomainsTab } from "../settings/domains_tab.tsx";
import { EnvironmentTab } from "../settings/environment_tab.tsx";
import { SettingsTab } from "../settings/settings_tab.tsx";
import { HistoryTab } from "./history_tab.tsx";
import { Logs } from "./logs.tsx";
import { OverviewTab } from "./overview_tab.tsx";
import type { AppTabProps } from "./tab_props.ts";

export interface AppTab {
  /** The last part of #/app/NAMESPACE/KIND/NAME/TAB. */
  readonly name: string;
  readonly title: string;
  readonly View: ComponentType<AppTabProps>;
  /** Whether the tab is shown for the app (default: always). */
  readonly appliesTo?: (app: App) => boolean;
  /**
   * The permission of a tab that edits the workload directly. The next deploy would revert that, so it needs a plain
   * workload.
   */
  readonly edits?: keyof Permissions;
}

const lazyTab = lazyView<AppTabProps>;

export const overviewTab: AppTab = { name: "overview", title: "Overview", View: OverviewTab };

export const appTabs: readonly AppTab[] = [
  overviewTab,
  { name: "logs", title: "Logs", View: Logs },
  { name: "metrics", title: "Metrics", View: lazyTab(async () => (await import("./metrics_tab.tsx")).MetricsTab) },
  {
    name: "environment",
    title: "Environment",
    View: EnvironmentTab,
    edits: "operate",
  },
  {
    name: "domains",
    title: "Domains",
    View: DomainsTab,
    edits: "addDomain",
    appliesTo: ({ typeName }) => typeName !== "job" && typeName !== "cronjob",
  },
  { name: "volumes", title: "Volumes", View: VolumesTab },
  { name: "history", title: "History", View: HistoryTab },
  {
    name: "settings",
    title: "Settings",
    View: SettingsTab,
    edits: "operate",
  },
];
