/** Reads the flags for an app's domains, and describes what they change. */

import {
  backendText,
  domainTexts,
  everyDomain,
  parseDomainText,
  usersOf,
} from "../../apps/compose/syntax/domain_text.ts";
import { hostsOf } from "../../apps/model/settings/domains.ts";
import { passwordHash, passwordProblem } from "../../apps/model/settings/password_hash.ts";
import type { ConversionSettings, SettingsChange } from "../../apps/model/settings/schema.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { hostnameProblem } from "../../wherry_api/networking/host_ingress.ts";
import { UsageError } from "../errors.ts";
import { type Notice, warningOf } from "../output/events.ts";

/** False stands for the flag's --no- form. */
export interface DomainFlags {
  host?: string[] | false;
  redirect?: string[];
  password?: string[] | false;
  allowFrom?: string[] | false;
  httpsRedirect?: boolean;
}

type Entry = readonly [host: string, value: string | null];

export function domainChangeOf({ host, redirect, password, allowFrom, httpsRedirect }: DomainFlags): SettingsChange {
  return {
    ...(host === false ? { host: null } : host && parseHosts(host)),
    redirects: redirect && mapOf("--redirect", redirect.map(parseRedirect)),
    passwords: password === false ? null : password && mapOf("--password", password.map(parsePassword), "\n"),
    allowFrom: allowFrom === false ? null : allowFrom && mapOf("--allow-from", allowFrom.map(parseAllowFrom), ","),
    httpsRedirect: httpsRedirect === undefined ? undefined : httpsRedirect ? "on" : "off",
  };
}

/** Several values for one domain are joined with `separator`. Without one, they contradict each other. */
function mapOf(flag: string, entries: readonly Entry[], separator?: string): Record<string, string | null> {
  return Object.fromEntries(
    [...Map.groupBy(entries, ([host]) => host.toLowerCase())].map(([host, same]) => {
      const values = [...new Set(same.map(([, value]) => value))];
      if (values.length > 1 && (separator === undefined || values.includes(null)))
        throw new UsageError(`${flag} is given for ${host} in ways that contradict each other: give one`);
      return [host, values.includes(null) ? null : values.join(separator)];
    }),
  );
}

/** Parses "DOMAIN-". */
const removalIn = (text: string): Entry | undefined => (/^[^=:]+-$/.test(text) ? [text.slice(0, -1), null] : undefined);

function parseHosts(texts: readonly string[]): SettingsChange {
  if (texts.includes("")) throw new UsageError("--host is empty: specify a domain, or remove it with --no-host");
  const entryOf = (text: string): Entry => {
    const domain = parseDomainText(text.replace(/^\+/, ""));
    return removalIn(text) ?? [domain.host, backendText(domain)];
  };
  const plain = texts.filter((text) => !text.startsWith("+") && removalIn(text) === undefined);
  // A domain without a service follows the main one, so it must not follow a domain that was given for another service.
  const host = plain.find((text) => !text.includes("=")) ?? plain[0];
  const domains = mapOf("--host", texts.map(entryOf));
  if (host !== undefined) delete domains[parseDomainText(host).host];
  return { host, domains: Object.keys(domains).length > 0 ? domains : undefined };
}

function parseRedirect(text: string): Entry {
  const [, from, to] = /^([^=]+)=(.+)$/.exec(text) ?? [];
  const entry = from && to ? ([from, to.toLowerCase()] as const) : removalIn(text);
  if (entry !== undefined) return entry;
  throw new UsageError(
    `--redirect ${JSON.stringify(text)} must be FROM=TO, as in www.example.com=example.com, or FROM- to remove it`,
  );
}

function parsePassword(text: string): Entry {
  const [, host = everyDomain, user, password = ""] = /^(?:([^=:]+)=)?([^:]+):(.*)$/s.exec(text) ?? [];
  const removal = removalIn(text);
  if (removal !== undefined) return removal;
  if (user === undefined)
    throw new UsageError("--password must be USER:PASSWORD, DOMAIN=USER:PASSWORD, or DOMAIN- to remove it");
  const problem = passwordProblem(password);
  if (problem !== undefined) throw new UsageError(`--password of ${user} ${problem}`);
  return [host, `${user}:${passwordHash(password)}`];
}

function parseAllowFrom(text: string): Entry {
  const [, host = everyDomain, ranges = ""] = /^(?:([^=]+)=)?(.*)$/s.exec(text) ?? [];
  const list = ranges.split(/[\s,]+/).filter(Boolean);
  if (list.length === 0)
    throw new UsageError("--allow-from is empty: specify addresses, or remove the list with --no-allow-from");
  return removalIn(text) ?? [host, list.join()];
}

/** Returns the main domain if the change puts another in its place, without keeping it or removing it by name. */
export function replacedDomain(before: ConversionSettings, after: ConversionSettings, change: SettingsChange) {
  const [main] = hostsOf(before);
  const kept = [...hostsOf(after), ...Object.keys(after.redirects ?? {})];
  return change.host && main !== undefined && !kept.includes(main) && change.domains?.[main] !== null
    ? main
    : undefined;
}

/** Tells the user about a domain or a user that the change replaces, and about a removal that matches nothing. */
export function domainChangeNotes(
  before: ConversionSettings,
  after: ConversionSettings,
  change: SettingsChange,
): Notice[] {
  const main = replacedDomain(before, after, change);
  const unmatched = (["domains", "redirects", "passwords", "allowFrom"] as const).flatMap((name) => {
    const known = name === "domains" ? hostsOf(before) : Object.keys(before[name] ?? {});
    return Object.entries(change[name] ?? {}).flatMap(([host, value]) =>
      value === null && !known.includes(host)
        ? noteOf`NothingToRemove: ${host}- removes nothing, because no such setting is saved`
        : [],
    );
  });
  const replacedUsers = Object.entries(change.passwords ?? {}).flatMap(([host, lines]) => {
    const earlier = before.passwords?.[host];
    if (!lines || !earlier) return [];
    const lost = usersOf(earlier).filter((user) => !usersOf(lines).includes(user));
    if (lost.length === 0) return [];
    const where = host === everyDomain ? "" : ` for ${host}`;
    return warningOf`LoginReplaced: --password${where} replaces the login of ${lost.join(", ")}. To keep several users, repeat --password for each in one command`;
  });
  // A malformed domain replaces nothing, because the conversion rejects it.
  const isValid = hostnameProblem(hostsOf(after)[0]?.replace(/^\*\./, "") ?? "") === undefined;
  if (main === undefined || !isValid) return [...replacedUsers, ...unmatched];
  return [
    warningOf`DomainReplaced: ${hostsOf(after)[0]} replaces the domain ${main}. To serve both, add --host +${domainTexts(before)[0]}`,
    ...replacedUsers,
    ...unmatched,
  ];
}
