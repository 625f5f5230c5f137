import { hostRedirect, redirectFilter, slashRedirect } from "../annotations/redirects.ts";
import { type HostRoute, ingressHosts } from "../hosts.ts";
import type { HttpHost, HttpPathMatch } from "../http_state.ts";
import { isForNginx } from "../ingress_classes.ts";
import { challengePath } from "../managed_tls.ts";
import {
  describeLocation,
  locationKey,
  type ParsedIngress,
  type Rule,
  withoutTrailingSlash,
} from "./parsed_ingress.ts";
import { pathMatches, regexHosts } from "./path_matches.ts";
import { type ListenerContext, type RouteAction, redirectAction, ruleAction } from "./rule_routes.ts";

const everyPath: HttpPathMatch = { type: "prefix", value: "/" };

interface Claim {
  readonly parsed: ParsedIngress;
  readonly rule: Rule;
}

/** The hosts of the HTTP or the HTTPS listener. `ingresses` has the oldest first, and no canaries. */
export function listenerHosts(
  ingresses: readonly ParsedIngress[],
  challenges: readonly HostRoute[],
  listener: ListenerContext,
): HttpHost[] {
  const isServed = ({ schemes }: ParsedIngress) => (listener.isSecure ? schemes.https : schemes.http);
  // An HTTPS-only Ingress redirects HTTP requests, unless another Ingress serves the same path over HTTP.
  const redirected = listener.isSecure ? [] : ingresses.filter((parsed) => !isServed(parsed));
  const inOrder = [...ingresses.filter(isServed), ...redirected];
  const table = new ListenerTable(listener, regexHosts(ingresses), new Set(redirected));
  for (const parsed of inOrder) table.addAppRoot(parsed);
  for (const parsed of inOrder) table.addRules(parsed);
  table.addPathsWithoutSlash();
  for (const parsed of inOrder) table.addWwwRedirects(parsed, ingresses);
  for (const parsed of inOrder) table.addDefaults(parsed, ingresses);
  return ingressHosts([...challenges, ...table.rules, ...table.widenedExactRules], table.defaults);
}

class ListenerTable {
  readonly rules: HostRoute[] = [];
  /** Exact paths as regular expressions. They come after other rules with the same path. */
  readonly widenedExactRules: HostRoute[] = [];
  readonly defaults: HostRoute[] = [];
  readonly #listener: ListenerContext;
  readonly #regexHosts: ReadonlySet<string>;
  readonly #httpsOnly: ReadonlySet<ParsedIngress>;
  readonly #claims = new Map<string, Claim>();
  /** Rules that match their path as text, and whose path ends with a slash. */
  readonly #directories: Claim[] = [];

  constructor(listener: ListenerContext, regexHosts: ReadonlySet<string>, httpsOnly: ReadonlySet<ParsedIngress>) {
    this.#listener = listener;
    this.#regexHosts = regexHosts;
    this.#httpsOnly = httpsOnly;
  }

  /** As in ingress-nginx, app-root applies to the whole host, before any rule. */
  addAppRoot(parsed: ParsedIngress): void {
    const { appRoot } = parsed.settings.redirects;
    if (appRoot === undefined) return;
    for (const host of parsed.hosts) {
      const rule = [...parsed.rules, ...parsed.defaults].find((one) => one.host === host);
      if (rule === undefined) continue;
      const older = this.#claim(`${host} app-root`, { parsed, rule })?.parsed;
      if (older === undefined) {
        const action = redirectAction(parsed, [redirectFilter(appRoot, rule.variables)], this.#listener);
        this.#add({ host, key: `ingress/${parsed.name}/app-root` }, { type: "exact", value: "/" }, action);
      } else if (older.settings.redirects.appRoot?.url !== appRoot.url)
        parsed.report("PathTaken", `${host || "every host"}: the app-root of the older Ingress ${older.name} applies`);
    }
  }

  addRules(parsed: ParsedIngress): void {
    for (const rule of parsed.rules) {
      const older = this.#claim(locationKey(rule), { parsed, rule });
      if (older !== undefined && older.parsed !== parsed && !this.#httpsOnly.has(parsed))
        parsed.report(
          "PathTaken",
          `${describeLocation(rule)}: the older Ingress ${older.parsed.name} has it. Remove it from one of the two`,
        );
      // A text prefix also matches paths that a Prefix does not.
      const isWider = older?.rule.type === "Prefix" && rule.type === "ImplementationSpecific" && rule.path !== "/";
      if (older !== undefined && !isWider) continue;
      const action = ruleAction(parsed, rule, this.#listener);
      const paths = pathMatches(parsed, rule, this.#regexHosts.has(rule.host));
      for (const path of paths)
        this.#add(
          rule,
          path,
          action,
          rule.type === "Exact" && path.type === "regex" ? this.widenedExactRules : this.rules,
        );
      if (paths.every(({ type, value }) => type !== "regex" && /.\/$/.test(value)))
        this.#directories.push({ parsed, rule });
    }
  }

  /** If only "/docs/" has a rule, nginx redirects "/docs" to it. Other Ingresses serve it like a Prefix would. */
  addPathsWithoutSlash(): void {
    for (const { parsed, rule } of this.#directories) {
      const redirects = isForNginx(parsed.ingress);
      if (rule.type === "Exact" && !redirects) continue;
      const bare = { host: rule.host, path: withoutTrailingSlash(rule.path) };
      if (this.#claims.has(locationKey({ ...bare, type: "Prefix" }))) continue;
      if (this.#claim(locationKey({ ...bare, type: "Exact" }), { parsed, rule }) !== undefined) continue;
      const action = redirects
        ? {
            ...redirectAction(parsed, [slashRedirect(parsed.settings.redirects.isRelative)], this.#listener),
            ...parsed.settings.upstream.limits,
          }
        : ruleAction(parsed, rule, this.#listener);
      this.#add(rule, { type: "exact", value: bare.path }, action);
    }
  }

  addWwwRedirects(parsed: ParsedIngress, all: readonly ParsedIngress[]): void {
    if (!parsed.settings.redirects.fromToWww) return;
    const ignore = (reason: string) =>
      parsed.report("AnnotationIgnored", `from-to-www-redirect has no effect: ${reason}`);
    for (const to of parsed.hosts) {
      const from = to.startsWith("www.") ? to.slice(4) : `www.${to}`;
      // cert-manager's temporary Ingress for a challenge does not take the host.
      const takesHost = ({ host, path }: Rule) => host === from && !path.startsWith(challengePath);
      const owner = all.find(({ rules, defaults }) => rules.some(takesHost) || defaults.some(takesHost));
      if (to === "" || to.startsWith("*.")) ignore(`it needs a full hostname, not "${to}"`);
      else if (owner !== undefined) ignore(`Ingress ${owner.name} serves ${from}`);
      else {
        const action = redirectAction(parsed, [hostRedirect(to)], this.#listener);
        this.#add({ host: from, key: `ingress/${parsed.name}/www` }, everyPath, action);
      }
    }
  }

  addDefaults(parsed: ParsedIngress, all: readonly ParsedIngress[]): void {
    for (const rule of parsed.defaults) {
      const bypassed = parsed.hosts.includes(rule.host) ? undefined : bypassedIngress(parsed, rule, all);
      if (bypassed !== undefined) {
        const reason = `through other hosts, clients could bypass the access control of Ingress ${bypassed.name}`;
        parsed.report("DefaultBackendLimited", `the default backend serves only ${parsed.hosts.join(", ")}: ${reason}`);
        continue;
      }
      const older = this.#claim(locationKey(rule), { parsed, rule })?.parsed;
      if (older === undefined) this.#add(rule, everyPath, ruleAction(parsed, rule, this.#listener), this.defaults);
      else if (parsed.hosts.length === 0 && !this.#httpsOnly.has(parsed))
        parsed.report("DefaultBackendTaken", `the default backend of the older Ingress ${older.name} applies`);
    }
  }

  /** Returns the earlier claim if there is one. */
  #claim(place: string, claim: Claim): Claim | undefined {
    const older = this.#claims.get(place);
    if (older === undefined) this.#claims.set(place, claim);
    return older;
  }

  #add({ host, key }: Pick<Rule, "host" | "key">, path: HttpPathMatch, action: RouteAction, to = this.rules): void {
    to.push({ host, route: { key, path, ...action } });
  }
}

/**
 * An Ingress that guards the default backend's Service on one of `parsed`'s hosts. In ingress-nginx, the default backend
 * of an Ingress with rules serves only the hosts of those rules, so that guard would hold.
 */
function bypassedIngress(parsed: ParsedIngress, { variables }: Rule, all: readonly ParsedIngress[]) {
  const isSameService = ({ host, variables: { namespace, service_name } }: Rule) =>
    parsed.hosts.includes(host) && namespace === variables.namespace && service_name === variables.service_name;
  return all.find(
    (other) => other !== parsed && (other.isClosed || other.guards.length > 0) && other.rules.some(isSameService),
  );
}
