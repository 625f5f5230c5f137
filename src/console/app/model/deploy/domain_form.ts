/** The form fields for an app's settings, other than its variables and profiles. */

import {
  backendText,
  entryText,
  everyDomain,
  parseDomainText,
  perDomainText,
} from "../../../../apps/compose/domain_text.ts";
import {
  databaseText,
  parseDatabaseText,
  parseScheduleText,
} from "../../../../apps/deploy/settings/added_service_text.ts";
import type { AppSettings } from "../../../../apps/deploy/settings/schema.ts";
import { parseUpdateOrderText, updateOrderText } from "../../../../apps/deploy/settings/update_order_text.ts";
import { parseVolumeText, volumeText } from "../../../../apps/deploy/settings/volume_text.ts";
import type { TlsMode } from "../../../../wherry_api/networking/tls_annotation.ts";

export interface PasswordRow {
  /** Empty for every domain. */
  readonly host: string;
  readonly user: string;
  /** Empty if no password was entered, or if a source keeps it to itself. */
  readonly hash: string;
  readonly isSaved?: boolean;
}

type FormSettings = Omit<AppSettings, "variables" | "profiles">;

/** The settings that the form holds as text, each in its own field. */
type TextName = Exclude<keyof FormSettings, "host" | "domains" | "tls" | "passwords" | "httpsRedirect">;

/** A field is empty until it is set, so that an unedited form yields the settings that it was made from. */
export interface DomainForm extends Readonly<Record<TextName | "host" | "domains", string>> {
  readonly tls: TlsMode | "";
  readonly passwords: readonly PasswordRow[];
  readonly httpsRedirect: "" | "on" | "off";
}

const linesOf = (text: string) => text.split("\n").flatMap((line) => line.trim() || []);

const withoutUrlParts = (text: string) => text.trim().replace(/https?:\/\/|\/(?==|$)/g, "");

/** Joins the values of each domain. Throws if there are several and no `separator`. */
function byDomain(entries: readonly (readonly [string, string])[], separator?: string) {
  const groups = [...Map.groupBy(entries, ([host]) => host.trim().toLowerCase() || everyDomain)];
  const repeated = separator === undefined && groups.find(([, same]) => same.length > 1);
  if (repeated) throw new Error(`${repeated[0]} is listed twice.`);
  return Object.fromEntries(groups.map(([host, same]) => [host, same.map(([, value]) => value).join(separator)]));
}

function parseRedirect(line: string): [string, string] {
  const [, from, to] = /^([^=]+)=(.+)$/.exec(withoutUrlParts(line)) ?? [];
  if (from === undefined || to === undefined) throw new Error(`The redirect "${line}" is not FROM=TO.`);
  return [from, to.trim().toLowerCase()];
}

function parseAllowFrom(line: string): [string, string] {
  const at = line.indexOf("=");
  return [
    line.slice(0, Math.max(at, 0)),
    line
      .slice(at + 1)
      .split(/[\s,]+/)
      .filter(Boolean)
      .join(),
  ];
}

function parseBuildArg(line: string): [string, string] {
  const at = line.indexOf("=");
  if (at < 1) throw new Error(`The build argument "${line}" is not NAME=value.`);
  return [line.slice(0, at), line.slice(at + 1)];
}

function parseSchedule(line: string): [string, string] {
  const [name, text] = parseScheduleText(line) ?? [];
  if (!name || !text) throw new Error(`The scheduled command "${line}" is not NAME=SCHEDULE COMMAND.`);
  return [name, text];
}

type Entries = Record<string, string>;
type TextField<Value> = readonly [show: (value: Value) => string, parse: (text: string) => Value];

const trimmedText: TextField<string> = [String, (text) => text.trim()];

const showEntries =
  (show = (entry: [string, string]) => entry.join("="), separator = "\n") =>
  (entries: Entries) =>
    Object.entries(entries).map(show).join(separator);

/** A form lists what remains, so it ignores the syntax for a removal. */
const withoutRemovals = (entries: readonly (readonly [string, string | null])[]): Entries =>
  Object.fromEntries(entries.flatMap(([key, value]) => (value === null ? [] : [[key, value]])));

/** The type demands every setting, because a deploy from the console would remove one that the form lacks. */
const textFields: { readonly [Name in TextName]: TextField<NonNullable<FormSettings[Name]>> } = {
  port: [String, Number],
  redirects: [showEntries(perDomainText), (text) => byDomain(linesOf(text).map(parseRedirect))],
  allowFrom: [showEntries(perDomainText), (text) => byDomain(linesOf(text).map(parseAllowFrom), ",")],
  probe: trimmedText,
  buildArgs: [showEntries(), (text) => Object.fromEntries(linesOf(text).map(parseBuildArg))],
  buildContext: trimmedText,
  target: trimmedText,
  volumes: [showEntries(volumeText), (text) => withoutRemovals(linesOf(text).map(parseVolumeText))],
  databases: [
    showEntries(databaseText, ", "),
    (text) => withoutRemovals((text.match(/[^\s,]+/g) ?? []).map(parseDatabaseText)),
  ],
  releaseCommand: [String, String],
  schedules: [showEntries(), (text) => Object.fromEntries(linesOf(text).map(parseSchedule))],
  releaseTimeout: trimmedText,
  scale: [
    showEntries(undefined, ", "),
    (text) => Object.fromEntries([...text.matchAll(/([^\s,=]+)=?([^\s,]*)/g)].map((match) => match.slice(1))),
  ],
  failover: [() => "on", Boolean],
  syncWrites: [() => "on", Boolean],
  requestLog: [String, () => "off"],
  updateOrder: [
    showEntries(updateOrderText, ", "),
    (text) => withoutRemovals((text.match(/[^\s,]+/g) ?? []).map(parseUpdateOrderText)),
  ],
  startCommand: trimmedText,
  procfile: [() => "on", Boolean],
  continuousBackup: [String, (text) => (text === "off" ? "off" : "on")],
};

// Safe cast: these are the table's keys.
const textNames = Object.keys(textFields) as TextName[];

export function domainFormOf(settings: FormSettings): DomainForm {
  const { host = "", domains = {}, tls = "", passwords = {}, httpsRedirect = "" } = settings;
  const textOf = <Name extends TextName>(name: Name, value: FormSettings[Name]) =>
    value ? textFields[name][0](value) : "";
  return {
    // Safe cast: there is an entry for each name.
    ...(Object.fromEntries(textNames.map((name) => [name, textOf(name, settings[name])])) as Record<TextName, string>),
    ...{ host, tls, httpsRedirect },
    domains: showEntries(entryText)(domains),
    passwords: Object.entries(passwords).flatMap(([key, lines]) =>
      lines.split("\n").map((line) => {
        const [user = "", hash = ""] = line.split(":");
        return { host: key === everyDomain ? "" : key, user, hash, isSaved: true };
      }),
    ),
  };
}

/**
 * Converts the form to settings, omitting empty fields. A pasted URL such as https://shop.example.com/ is reduced to
 * its hostname. Throws if a line is malformed.
 */
export function domainOf(form: DomainForm): FormSettings {
  const [host, ...otherHosts] = linesOf(`${form.host}\n${form.domains}`).map(withoutUrlParts);
  const logins = form.passwords.filter(({ user, hash }) => user !== "" || hash !== "");
  const settings = Object.entries({
    host,
    tls: host && form.tls,
    httpsRedirect: form.httpsRedirect,
    domains: byDomain(otherHosts.map(parseDomainText).map((domain) => [domain.host, backendText(domain)])),
    passwords: byDomain(
      logins.map((row) => [row.host, `${row.user.trim()}:${row.hash}`]),
      "\n",
    ),
    ...Object.fromEntries(textNames.map((name) => [name, form[name].trim() && textFields[name][1](form[name])])),
  });
  const isEmpty = (value: unknown) =>
    typeof value === "object" ? Object.keys(Object(value)).length === 0 : (value ?? "") === "";
  return Object.fromEntries(settings.filter(([, value]) => !isEmpty(value)));
}
