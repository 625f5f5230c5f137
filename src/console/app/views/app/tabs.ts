/** The tabs of an app's page, in the order in which they are displayed. */
import type { ComponentType } from "preact";
import { lazyView } from "../../lazy.tsx";
import type { App } from "../../model/apps.ts";
import { Logs } from "./logs.tsx";
import { OverviewTab } from "./overview_tab.tsx";
import type { AppTabProps } from "./tab_props.ts";

export interface AppTab {
  /** The last part of #/app/NAMESPACE/KIND/NAME/TAB. */
  readonly name: string;
  readonly title: string;
  readonly View: ComponentType<AppTabProps>;
  /** Default: the tab is shown for every app. */
  readonly appliesTo?: (app: App) => boolean;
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
    View: lazyTab(async () => (await import("../settings/environment_tab.tsx")).EnvironmentTab),
  },
  {
    name: "domains",
    title: "Domains",
    View: lazyTab(async () => (await import("../settings/domains_tab.tsx")).DomainsTab),
    appliesTo: ({ word }) => word !== "job" && word !== "cronjob",
  },
  { name: "volumes", title: "Volumes", View: lazyTab(async () => (await import("../data/volumes.tsx")).VolumesTab) },
  { name: "history", title: "History", View: lazyTab(async () => (await import("./history_tab.tsx")).HistoryTab) },
  {
    name: "settings",
    title: "Settings",
    View: lazyTab(async () => (await import("../settings/settings_tab.tsx")).SettingsTab),
  },
];
