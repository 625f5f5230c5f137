/** The console's layout: the navigation and the notices around the current page. */

import { useEffect } from "preact/hooks";
import { originOfFork } from "../../health/diagnosis/outside_forks.ts";
import { isMarkedAsCopy } from "../../wherry_api/storage/namespace_copy.ts";
import { fetchApi } from "./api.ts";
import { Failure } from "./components.tsx";
import { useNamespaces } from "./fork_badge.tsx";
import { linkTo, useNow, usePolled, useRoute } from "./hooks.ts";
import { membersPath } from "./model/first_requests.ts";
import { isFailing, listedApps } from "./model/listed_apps.ts";
import type { Members } from "./model/members.ts";
import { sessionKeyStorageName } from "./model/session_key.ts";
import { useMayDeploy } from "./permissions.ts";
import { ForkBanner, homeRoute, type Route, routes } from "./routes.tsx";
import { useScope } from "./scope.ts";
import { strings } from "./strings.ts";
import { Icon, Notice, useAction } from "./ui/index.ts";

export function Frame({ user }: { readonly user: string }) {
  const [name, ...routeParams] = useRoute();
  const route = routes.find((one) => one.name === name) ?? homeRoute;
  const nowMs = useNow();
  const linkedNamespace = route.nav === "apps" ? routeParams[0] : routeParams[route.namespaceAt ?? -1];
  const scope = useScope(linkedNamespace, nowMs);
  const { cluster, ownApps, mustChoose } = scope;
  const isObjectsPage = route.name === "browse" || route.nav === "browse";
  const namespace = scope.namespace ?? (isObjectsPage ? scope.chosen : undefined);
  const members = usePolled<Members>(ownApps ? undefined : membersPath, 5000);
  // Scroll to the top when the user opens another page. Only the first three route parameters identify the page. The
  // fourth selects a tab, and switching tabs should not scroll.
  useEffect(() => void scrollTo(0, 0), [route, routeParams.slice(0, 3).join("/")]);
  // Status 0 means that the request got no response.
  const isUnreachable = members.failure?.status === 0 || cluster.failure?.status === 0;
  const isForbidden = cluster.failure?.status === 403 && scope.namespace === undefined;
  const namespaces = useNamespaces();
  const mayDeploy = useMayDeploy(
    scope.namespace,
    namespaces.items.map(({ metadata }) => metadata.name ?? ""),
  );
  const isClosedTo = { editors: scope.isViewer, deployers: scope.isViewer || !mayDeploy, administrators: ownApps };
  const isOutOfReach = route.isFor && isClosedTo[route.isFor];
  const pageNamespace = linkedNamespace || (ownApps ? undefined : namespace);
  // A user who may not list namespaces may still read their own, which the banner does.
  const mayBeCopy =
    namespaces.failure?.status === 403 ||
    originOfFork(namespaces.items, pageNamespace) !== undefined ||
    isMarkedAsCopy(namespaces.items.find((one) => one.metadata.name === pageNamespace));
  const signingOut = useAction();
  const signOut = () =>
    signingOut.run(async () => {
      await fetchApi("/console/session", { method: "DELETE" });
      localStorage.removeItem(sessionKeyStorageName);
      location.reload();
    });
  return (
    <>
      <header class="sidebar">
        <b class="brand">
          <Icon name="boat" />
          <span>{strings.product}</span>
        </b>
        {ownApps === undefined && mayDeploy && (
          <a class="button primary deploy-button" href={linkTo("deploy")}>
            <Icon name="plus" />
            {strings.deploy}
          </a>
        )}
        <Navigation
          current={route}
          failingCount={ownApps ? 0 : listedApps(cluster.apps).filter(isFailing).length}
          hasOnlyApps={ownApps !== undefined}
        />
        {(mustChoose || (isObjectsPage && !ownApps)) && (
          <NamespaceFilter namespace={namespace} setNamespace={scope.choose} />
        )}
        <div class="account">
          <a class="button quiet" href={linkTo("account")} aria-label={strings.signIn.account(user)}>
            <Icon name="key" />
            <span title={user}>{user}</span>
          </a>
          <button type="button" class="quiet" onClick={signOut}>
            {strings.signIn.signOut}
          </button>
        </div>
      </header>
      <main>
        {signingOut.failure && <Notice tone="bad">{strings.signIn.notSignedOut}</Notice>}
        {pageNamespace && mayBeCopy && <ForkBanner key={pageNamespace} namespace={pageNamespace} nowMs={nowMs} />}
        {members.value?.hasQuorum === false && <Notice tone="bad">{strings.noQuorum}</Notice>}
        {isForbidden && mustChoose && <Notice tone="info">{strings.forbidden}</Notice>}
        {isUnreachable && <UnreachableNotice members={members.value} />}
        {!isUnreachable && !isForbidden && <Failure failure={cluster.failure} />}
        {isOutOfReach ? (
          <Notice tone="info">{strings.notForRole}</Notice>
        ) : (
          <route.View
            routeParams={routeParams}
            namespace={namespace}
            cluster={cluster}
            ownApps={ownApps}
            mayDeploy={mayDeploy}
            members={members}
            nowMs={nowMs}
          />
        )}
      </main>
    </>
  );
}

interface NavigationProps {
  readonly current: Route;
  readonly failingCount: number;
  /** True for a user who was invited to some apps, and may open none of the other pages. */
  readonly hasOnlyApps: boolean;
}

function Navigation({ current, failingCount, hasOnlyApps }: NavigationProps) {
  // If a route has its own menu entry, `nav` is that entry. Otherwise `nav` is the name of the route whose entry to
  // highlight.
  const entry = typeof current.nav === "string" ? current.nav : current.name;
  const highlighted = hasOnlyApps && current === homeRoute ? "apps" : entry;
  return (
    <nav>
      {routes.map(
        ({ name, nav }) =>
          typeof nav === "object" &&
          (!hasOnlyApps || name === "apps") && (
            <a key={name} href={linkTo(name)} aria-current={name === highlighted ? "page" : undefined}>
              <Icon name={nav.icon} />
              {nav.title}
              {name === "apps" && failingCount > 0 && (
                <span class="count" aria-hidden="true">
                  {failingCount}
                </span>
              )}
            </a>
          ),
      )}
    </nav>
  );
}

interface NamespaceFilterProps {
  readonly namespace: string | undefined;
  readonly setNamespace: (namespace: string | undefined) => void;
}

/**
 * The namespace filter. It is a text input rather than a list, because a user may have access to a namespace but lack
 * permission to list namespaces.
 */
function NamespaceFilter({ namespace, setNamespace }: NamespaceFilterProps) {
  const namespaces = useNamespaces();
  return (
    <label class="namespace">
      <span>{strings.namespace}</span>
      <input
        key={namespace}
        list="namespaces"
        placeholder={strings.everyNamespace}
        defaultValue={namespace ?? ""}
        onChange={({ currentTarget }) => setNamespace(currentTarget.value.trim() || undefined)}
      />
      <datalist id="namespaces">
        {namespaces.items.map(({ metadata: { name } }) => (
          <option key={name} value={name} />
        ))}
      </datalist>
    </label>
  );
}

/** The notice for an unreachable server, with links to the consoles of the other servers. */
function UnreachableNotice({ members }: { readonly members: Members | undefined }) {
  const otherServers = (members?.members ?? []).flatMap(({ name, clientUrls: [url = ""] = [] }) =>
    url.startsWith("https://") && url !== location.origin ? [{ name, url }] : [],
  );
  return (
    <p class="failure elsewhere" role="alert">
      {strings.offline} {otherServers.length > 0 && strings.otherServersHint}
      {otherServers.map(({ name, url }) => (
        <a key={name} href={`${url}/console/`}>
          {name}
        </a>
      ))}
    </p>
  );
}
