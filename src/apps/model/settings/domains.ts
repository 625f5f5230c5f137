/** The merge rule and the check for the settings of an app's domains. The web console imports this file. */

import { ipFamily } from "../../../lib/ip.ts";
import { either, type Message, onlyCli, settingName, worded } from "../../../wherry_api/deploy/wording.ts";
import { hostnameProblem } from "../../../wherry_api/networking/host_ingress.ts";
import { backendText, domainTexts, entryText, everyDomain, parseDomainText } from "../../compose/syntax/domain_text.ts";

type Values = Readonly<Record<string, string>>;
type Edits = Readonly<Record<string, string | null>>;

/** The settings that this module reads, or with `Edits` and null, a change of them. */
interface DomainFields<Entries = Values, Removal = never> {
  readonly host?: string | Removal | undefined;
  readonly hostService?: string | undefined;
  readonly port?: number | Removal | undefined;
  readonly domains?: Entries | Removal | undefined;
  readonly redirects?: Entries | Removal | undefined;
  readonly passwords?: Entries | Removal | undefined;
  readonly allowFrom?: Entries | Removal | undefined;
}
type DomainChange = DomainFields<Edits, null>;

const maxDomains = 100;
/** With a cost that the proxy accepts. */
const bcryptHash = /^\$2[aby]\$(0[4-9]|1[0-7])\$[./A-Za-z\d]{53}$/;

export function isAddressOrRange(text: string): boolean {
  const [, address = "", prefixLength = "0"] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const family = ipFamily(address);
  return family !== undefined && Number(prefixLength) <= (family === "IPv4" ? 32 : 128);
}

export const hostsOf = (settings: DomainFields): string[] =>
  domainTexts(settings).map((text) => parseDomainText(text).host);

/**
 * Rewrites a change so that merging it field by field leaves each domain once, and a main domain if there is any. A
 * domain that is removed by name loses its other settings too. One that is merely replaced does not.
 */
export function withDomainEdits(before: DomainFields, change: DomainChange, isDockerfileApp: boolean): DomainChange {
  if (change.host === undefined && change.domains === undefined && !change.redirects) return change;
  const oldMain = before.host ? parseDomainText(before.host) : undefined;
  const edits = new Map(Object.entries(change.domains ?? {}));
  const others = new Map(change.host === null || change.domains === null ? [] : Object.entries(before.domains ?? {}));
  let host = change.host === undefined ? before.host : (change.host ?? undefined);
  const named = change.host ? parseDomainText(change.host) : undefined;
  // The main domain is replaced only by a new one, and only if the change does not list it.
  if (named && oldMain && named.host !== oldMain.host && edits.get(named.host) !== null)
    if (others.has(named.host) || typeof edits.get(oldMain.host) === "string") {
      edits.set(named.host, backendText(named) || (others.get(named.host) ?? ""));
      host = before.host;
    }
  const main = host === undefined ? undefined : parseDomainText(host);
  for (const [name, backend] of edits)
    if (name !== main?.host) backend === null ? others.delete(name) : others.set(name, backend);
    else if (host !== change.host)
      host = backend === null ? undefined : backend === "" ? host : entryText([name, backend]);
  if (main !== undefined) others.delete(main.host);
  let { port } = change;
  const heir = host === undefined && ([...others].find(([, backend]) => backend === "") ?? [...others][0]);
  if (heir) {
    others.delete(heir[0]);
    const oldService = oldMain?.service ?? before.hostService;
    const own = parseDomainText(entryText(heir));
    const follows = own.service === undefined || own.service === oldService;
    host = entryText(
      follows ? [own.host, backendText({ ...own, service: oldService, port: own.port ?? oldMain?.port })] : heir,
    );
    if (!follows && !isDockerfileApp) port ??= null;
  }
  const domains = Object.fromEntries(others);
  const remaining = hostsOf({ host, domains });
  const removed = hostsOf(before).filter(
    (name) => !remaining.includes(name) && (change.host === null || edits.get(name) === null),
  );
  const lostRedirects = Object.entries(before.redirects ?? {}).flatMap(([from, to]) =>
    change.redirects?.[from] === null || (change.redirects?.[from] === undefined && removed.includes(to)) ? from : [],
  );
  const gone = [...removed, ...lostRedirects.filter((name) => !remaining.includes(name))];
  const without = (names: readonly string[], entries: DomainChange["domains"]) =>
    entries === null ? null : { ...Object.fromEntries(names.map((name) => [name, null])), ...entries };
  return {
    ...change,
    host: host ?? null,
    port,
    domains: without(Object.keys(before.domains ?? {}), domains),
    redirects: without(lostRedirects, change.redirects),
    passwords: without(gone, change.passwords),
    allowFrom: without(gone, change.allowFrom),
  };
}

/** Whether a hostname is among the app's domains is checked in the conversion, because labels declare domains too. */
export function domainSettingsProblem(settings: DomainFields): Message | undefined {
  const { redirects = {}, passwords = {}, allowFrom = {} } = settings;
  if (hostsOf(settings).length + Object.keys(redirects).length > maxDomains)
    return `an app can have at most ${maxDomains} domains, because a certificate holds no more. Use a wildcard domain`;
  const [circular] = Object.entries(redirects).find(([from, to]) => from === to) ?? [];
  if (circular !== undefined)
    return worded`${either(`--redirect ${circular}=${circular}`, `the redirect of ${circular}`)} could loop, because it redirects a domain to itself${onlyCli(". Write FROM=TO, as in www.example.com=example.com")}`;
  for (const [from, to] of Object.entries(redirects)) {
    const invalid = [from, to].find(hostnameProblem);
    if (invalid !== undefined)
      return worded`${settingName("--redirect")} ${JSON.stringify(invalid)} ${hostnameProblem(invalid)}`;
    if (Object.hasOwn(redirects, to))
      return worded`${either(`--redirect ${from}=${to}`, `the redirect of ${from}`)} could loop, because ${to} redirects too. Redirect to a domain that serves the app, or remove that redirect${onlyCli(` with --redirect ${to}-`)}`;
  }
  const titleOf = (host: string) => (host === everyDomain ? "" : ` for ${host}`);
  for (const [host, lines] of Object.entries(passwords))
    for (const line of lines.split("\n")) {
      const [, user, hash = ""] = /^([^\s:#]+):(\S*)$/.exec(line) ?? [];
      if (user === undefined)
        return worded`${settingName("--password")}${titleOf(host)} needs a user name without spaces, ":" or "#"`;
      if (!bcryptHash.test(hash))
        return worded`${settingName("--password")} of ${user}${titleOf(host)} is not a bcrypt hash. Enter the password again`;
    }
  for (const [host, ranges] of Object.entries(allowFrom)) {
    const invalid = ranges.split(",").find((range) => !isAddressOrRange(range));
    if (invalid !== undefined)
      return worded`${settingName("--allow-from")} ${JSON.stringify(invalid)}${titleOf(host)} is not an IP address or a range. Use a value such as 203.0.113.0/24`;
  }
  return undefined;
}
