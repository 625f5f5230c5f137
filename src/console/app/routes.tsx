/** The console's pages and its navigation. All pages except the overview and the app list are loaded on first use. */
import type { ComponentType } from "preact";
import { lazyView } from "./lazy.tsx";
import type { IconName } from "./ui/icon.tsx";
import type { ViewProps } from "./view_props.ts";
import { Apps } from "./views/apps.tsx";
import { Home } from "./views/home.tsx";

export interface Route {
  /** The first part of the URL: "servers" for #/servers/add. */
  readonly name: string;
  readonly View: ComponentType<ViewProps>;
  /**
   * The route's entry in the navigation menu. A route without its own entry can instead name the route whose entry
   * should be highlighted.
   */
  readonly nav?: { readonly title: string; readonly icon: IconName } | string;
  /** The index of the URL part that names the page's namespace. For the pages of "apps", that is always the first. */
  readonly namespaceAt?: number;
  /** Keeps a typed address from showing a user a form that would fail. */
  readonly isFor?: "editors" | "deployers" | "administrators";
}

const importPages = () => import("./views/pages.ts");
const importPeoplePages = () => import("./views/people/people_pages.ts");
const importYamlPages = () => import("./views/yaml_pages.ts");

const AppPage = lazyView(async () => (await importPages()).AppPage);
export const ForkBanner = lazyView(async () => (await importPages()).ForkBanner);
const DeletedApps = lazyView(async () => (await importPages()).DeletedApps);
const Shell = lazyView(async () => (await import("./views/terminal.tsx")).TerminalView);
const Browse = lazyView(async () => (await importPages()).Browse);
const ObjectView = lazyView(async () => (await importYamlPages()).ObjectView);

export const homeRoute: Route = {
  name: "home",
  nav: { title: "Overview", icon: "home" },
  View: (props) => (props.ownApps ? <Apps {...props} /> : <Home {...props} />),
};

/** All routes, in the order of the navigation menu. The route "deploy" is shown as the Deploy button. */
export const routes: readonly Route[] = [
  homeRoute,
  { name: "apps", nav: { title: "Apps", icon: "apps" }, View: (props) => <Apps {...props} Deleted={DeletedApps} /> },
  { name: "app", nav: "apps", View: (props) => <AppPage key={props.routeParams.slice(0, 3).join("/")} {...props} /> },
  {
    name: "project",
    nav: "apps",
    View: lazyView<ViewProps>(async () => (await importPages()).ProjectPage),
  },
  {
    name: "fork",
    isFor: "deployers",
    nav: "apps",
    View: lazyView<ViewProps>(async () => (await importPages()).ForkPage),
  },
  {
    name: "rollback",
    isFor: "deployers",
    nav: "apps",
    View: lazyView<ViewProps>(async () => (await importPages()).RollbackPage),
  },
  {
    name: "shell",
    isFor: "editors",
    nav: "apps",
    View: ({ routeParams: [namespace = "", pod = "", container = ""] }) => (
      <Shell key={`${namespace}/${pod}/${container}`} namespace={namespace} pod={pod} container={container} />
    ),
  },
  {
    name: "sources",
    nav: { title: "Git", icon: "git" },
    View: lazyView<ViewProps>(async () => (await importPages()).Sources),
  },
  {
    name: "data",
    nav: { title: "Data", icon: "data" },
    View: lazyView<ViewProps>(async () => (await importPages()).DataPage),
  },
  {
    name: "servers",
    isFor: "administrators",
    nav: { title: "Servers", icon: "server" },
    View: lazyView<ViewProps>(async () => (await importPages()).ServersPage),
  },
  {
    name: "alerts",
    isFor: "administrators",
    nav: { title: "Alerts", icon: "bell" },
    View: lazyView<ViewProps>(async () => (await importPages()).AlertsPage),
  },
  {
    name: "people",
    isFor: "administrators",
    nav: { title: "People", icon: "user" },
    View: lazyView<ViewProps>(async () => (await importPeoplePages()).PeoplePage),
  },
  { name: "account", View: lazyView<ViewProps>(async () => (await importPeoplePages()).AccountPage) },
  {
    name: "browse",
    nav: { title: "Objects", icon: "objects" },
    View: ({ routeParams: [groupVersion, plural], namespace, nowMs }) => (
      <Browse namespace={namespace} groupVersion={groupVersion || "v1"} plural={plural || "pods"} nowMs={nowMs} />
    ),
  },
  {
    name: "deploy",
    isFor: "deployers",
    namespaceAt: 1,
    View: lazyView<ViewProps>(async () => (await importPages()).DeployPage),
  },
  {
    name: "create",
    isFor: "editors",
    nav: "browse",
    View: lazyView<ViewProps>(async () => (await importYamlPages()).CreateObject),
  },
  {
    name: "object",
    namespaceAt: 2,
    nav: "browse",
    View: (props) => <ObjectView key={props.routeParams.join("/")} {...props} />,
  },
];
