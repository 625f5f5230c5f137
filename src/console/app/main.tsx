/** The console's entry point: session, routing and namespace selection. */
import { render } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { type ApiFailure, call, whenSignedOut, whoAmI, withRetries } from "./api.ts";
import { useCluster } from "./cluster.ts";
import { Failure } from "./components.tsx";
import { linkTo, type Polled, useNow, usePolled, useRoute } from "./hooks.ts";
import { lazyView } from "./lazy.tsx";
import type { Members } from "./model/members.ts";
import { anyState } from "./model/paths.ts";
import { strings } from "./strings.ts";
import { addStyleNonces } from "./style_nonce.ts";
import { Apps } from "./views/apps.tsx";
import { Home } from "./views/home.tsx";
import { issuerFailure, SignIn, signIn } from "./views/sign_in.tsx";

// The first page does not wait for what only others need.
const AppView = lazyView(async () => (await import("./views/app.tsx")).AppView);
const Browse = lazyView(async () => (await import("./views/browse.tsx")).Browse);
const ObjectView = lazyView(async () => (await import("./views/object.tsx")).ObjectView);
const Servers = lazyView(async () => (await import("./views/servers.tsx")).Servers);
const Shell = lazyView(async () => (await import("./views/terminal.tsx")).TerminalView);

const hasSession = document.querySelector<HTMLMetaElement>("meta[name=session]")?.content === "true";
/** By `wherry console`, or on the way back from an issuer. */
const handedOver = /^#(code|failed)=(\w+)$/;

function Console() {
  /** undefined: not known yet. "": somebody. null: nobody. */
  const [user, setUser] = useState<string | null | undefined>(
    hasSession && !handedOver.test(location.hash) ? "" : undefined,
  );
  const [failure, setFailure] = useState<ApiFailure>();
  const ask = () => withRetries(whoAmI).then(setUser, () => setUser(null));
  useLayoutEffect(() => {
    const [, key, value = ""] = handedOver.exec(location.hash) ?? [];
    // A code is good once: neither the address nor the history keeps it.
    if (key !== undefined) history.replaceState(null, "", "/console/");
    if (key === "failed") setFailure(issuerFailure(value));
    const entering = key === "code" ? withRetries(() => signIn({ code: value })) : Promise.resolve();
    void entering.catch(setFailure).then(ask);
    return whenSignedOut(() => setUser(null));
  }, []);
  if (user === undefined) return null;
  if (user === null) return <SignIn key={failure?.message} failure={failure} signedIn={ask} />;
  return <Views user={user} />;
}

const views = [
  ["home", strings.views.home],
  ["apps", strings.views.apps],
  ["browse", strings.views.browse],
  ["servers", strings.views.servers],
] as const;

/** Of which view a page is a part. */
const above: Readonly<Record<string, string>> = { "": "home", app: "apps", shell: "apps", object: "browse" };

function Views({ user }: { readonly user: string }) {
  const [view = "", ...rest] = useRoute();
  const [namespace, setNamespace] = useState<string>();
  const nowMs = useNow();
  const cluster = useCluster(namespace, nowMs);
  const names = usePolled<{ readonly items: readonly { readonly metadata: { readonly name: string } }[] }>(
    anyState("/api/v1/namespaces"),
    15_000,
  );
  const members = usePolled<Members>("/wherry/v1/members", 5000);
  const isUnreachable = members.failure?.status === 0 || cluster.failure?.status === 0;
  const leave = () => call("/console/session", { method: "DELETE" }).then(() => location.reload());
  return (
    <>
      <header>
        <b>{strings.product}</b>
        <nav>
          {views.map(([name, title]) => (
            <a key={name} href={linkTo(name)} aria-current={(above[view] ?? view) === name ? "page" : undefined}>
              {title}
            </a>
          ))}
        </nav>
        <label class="namespace">
          {strings.namespace}
          <input
            list="namespaces"
            placeholder={strings.everyNamespace}
            value={namespace ?? ""}
            onChange={({ currentTarget }) => setNamespace(currentTarget.value.trim() || undefined)}
          />
          <datalist id="namespaces">
            {names.value?.items.map(({ metadata: { name } }) => (
              <option key={name} value={name} />
            ))}
          </datalist>
        </label>
        <button type="button" class="quiet" title={user} onClick={leave}>
          {strings.signIn.out}
        </button>
      </header>
      <main>
        {members.value?.hasQuorum === false && <p class="failure">{strings.noQuorum}</p>}
        {cluster.failure?.status === 403 && namespace === undefined && <p class="failure">{strings.forbidden}</p>}
        {isUnreachable && <Unreachable members={members.value} />}
        {!isUnreachable && (cluster.failure?.status !== 403 || namespace !== undefined) && (
          <Failure failure={cluster.failure} />
        )}
        <View view={view} rest={rest} namespace={namespace} cluster={cluster} members={members} nowMs={nowMs} />
      </main>
    </>
  );
}

/** This server does not answer: the others have a console too. */
function Unreachable({ members }: { readonly members: Members | undefined }) {
  const others = (members?.members ?? []).flatMap(({ name, clientUrls: [url = ""] = [] }) =>
    url.startsWith("https://") && url !== location.origin ? [{ name, url }] : [],
  );
  return (
    <p class="failure elsewhere" role="alert">
      {strings.offline} {others.length > 0 && strings.elsewhere}
      {others.map(({ name, url }) => (
        <a key={name} href={`${url}/console/`}>
          {name}
        </a>
      ))}
    </p>
  );
}

interface ViewProps {
  readonly view: string;
  readonly rest: readonly string[];
  readonly namespace: string | undefined;
  readonly cluster: ReturnType<typeof useCluster>;
  readonly members: Polled<Members>;
  readonly nowMs: number;
}

function View({ view, rest, namespace, cluster, members, nowMs }: ViewProps) {
  const [first = "", second = "", third = "", fourth = ""] = rest;
  switch (view) {
    case "apps":
      return <Apps cluster={cluster} namespace={namespace} nowMs={nowMs} />;
    case "app":
      return (
        <AppView key={rest.join("/")} cluster={cluster} nowMs={nowMs} namespace={first} word={second} name={third} />
      );
    case "shell":
      return <Shell key={rest.join("/")} namespace={first} pod={second} container={third} />;
    case "browse":
      return <Browse namespace={namespace} group={first || "v1"} plural={second || "pods"} nowMs={nowMs} />;
    case "object":
      return <ObjectView key={rest.join("/")} group={first} plural={second} namespace={third} name={fourth} />;
    case "servers":
      return <Servers cluster={cluster} members={members} />;
    default:
      return <Home cluster={cluster} members={members} nowMs={nowMs} />;
  }
}

// A link that is pasted where the console is open loads nothing by itself.
addEventListener("hashchange", () => handedOver.test(location.hash) && location.reload());
addStyleNonces();
document.body.replaceChildren();
render(<Console />, document.body);
