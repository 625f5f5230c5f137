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
  scaleText,
} from "../../../../apps/deploy/settings/added_service_text.ts";
import type { AppSettings } from "../../../../apps/deploy/settings/schema.ts";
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

export interface DomainForm {
  readonly host: string;
  readonly port: string;
  /** Empty until it is set, so that an unedited form yields the settings that it was made from. */
  readonly tls: TlsMode | "";
  /** Lines as `--host`, `--redirect` and `--allow-from` take them. */
  readonly domains: string;
  readonly redirects: string;
  readonly allowFrom: string;
  readonly passwords: readonly PasswordRow[];
  readonly httpsRedirect: "" | "on" | "off";
  readonly probe: string;
  /** Lines of NAME=value. */
  readonly buildArgs: string;
  readonly buildContext: string;
  readonly target: string;
  /** Lines of NAME:/PATH. */
  readonly volumes: string;
  /** NAME or NAME:VERSION, separated by commas or spaces. */
  readonly databases: string;
  readonly releaseCommand: string;
  readonly releaseTimeout: string;
  /** SERVICE=NUMBER, separated by commas or spaces. */
  readonly scale: string;
  /** Lines of NAME=SCHEDULE COMMAND. */
  readonly schedules: string;
  readonly failover: "" | "on";
}

type FormSettings = Omit<AppSettings, "variables" | "profiles">;

export function domainFormOf(settings: FormSettings): DomainForm {
  const {
    host = "",
    port,
    tls = "",
    probe = "",
    buildContext = "",
    target = "",
    buildArgs = {},
    volumes = {},
  } = settings;
  return {
    ...{ host, tls, probe, buildContext, target },
    port: `${port ?? ""}`,
    domains: Object.entries(settings.domains ?? {})
      .map(entryText)
      .join("\n"),
    redirects: Object.entries(settings.redirects ?? {})
      .map(perDomainText)
      .join("\n"),
    allowFrom: Object.entries(settings.allowFrom ?? {})
      .map(perDomainText)
      .join("\n"),
    passwords: Object.entries(settings.passwords ?? {}).flatMap(([key, lines]) =>
      lines.split("\n").map((line) => {
        const [user = "", hash = ""] = line.split(":");
        return { host: key === everyDomain ? "" : key, user, hash, isSaved: true };
      }),
    ),
    httpsRedirect: settings.httpsRedirect ?? "",
    buildArgs: Object.entries(buildArgs)
      .map(([name, value]) => `${name}=${value}`)
      .join("\n"),
    volumes: Object.entries(volumes).map(volumeText).join("\n"),
    databases: Object.entries(settings.databases ?? {})
      .map(databaseText)
      .join(", "),
    releaseCommand: settings.releaseCommand ?? "",
    releaseTimeout: settings.releaseTimeout ?? "",
    scale: scaleText(settings.scale),
    failover: settings.failover ? "on" : "",
    schedules: Object.entries(settings.schedules ?? {})
      .map((entry) => entry.join("="))
      .join("\n"),
  };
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

function addedServicesOf(form: DomainForm): FormSettings {
  const databases = (form.databases.match(/[^\s,]+/g) ?? [])
    .map(parseDatabaseText)
    .flatMap(([name, version]) => (version === null ? [] : [[name, version]]));
  const scale = [...form.scale.matchAll(/([^\s,=]+)=?([^\s,]*)/g)].map(([, service, count]) => [service, count]);
  const schedules = linesOf(form.schedules).map(parseSchedule);
  return {
    ...(databases.length > 0 ? { databases: Object.fromEntries(databases) } : {}),
    ...(form.releaseCommand.trim() ? { releaseCommand: form.releaseCommand } : {}),
    ...(form.releaseTimeout.trim() ? { releaseTimeout: form.releaseTimeout.trim() } : {}),
    ...(scale.length > 0 ? { scale: Object.fromEntries(scale) } : {}),
    ...(schedules.length > 0 ? { schedules: Object.fromEntries(schedules) } : {}),
  };
}

/**
 * Converts the form to settings, omitting empty fields. A pasted URL such as https://shop.example.com/ is reduced to
 * its hostname. Throws if a line is malformed.
 */
export function domainOf(form: DomainForm): FormSettings {
  const [host, ...otherHosts] = linesOf(`${form.host}\n${form.domains}`).map(withoutUrlParts);
  const logins = form.passwords.filter(({ user, hash }) => user !== "" || hash !== "");
  const maps = Object.entries({
    domains: byDomain(otherHosts.map(parseDomainText).map((domain) => [domain.host, backendText(domain)])),
    redirects: byDomain(linesOf(form.redirects).map(parseRedirect)),
    passwords: byDomain(
      logins.map((row) => [row.host, `${row.user.trim()}:${row.hash}`]),
      "\n",
    ),
    allowFrom: byDomain(linesOf(form.allowFrom).map(parseAllowFrom), ","),
  });
  const [probe, buildContext, target] = [form.probe.trim(), form.buildContext.trim(), form.target.trim()];
  const buildArgs = linesOf(form.buildArgs).map(parseBuildArg);
  const volumes = linesOf(form.volumes)
    .map(parseVolumeText)
    .flatMap(([path, source]) => (source === null ? [] : [[path, source]]));
  return {
    ...(host ? { host } : {}),
    ...(host && form.tls ? { tls: form.tls } : {}),
    ...Object.fromEntries(maps.filter(([, map]) => Object.keys(map).length > 0)),
    ...(form.httpsRedirect ? { httpsRedirect: form.httpsRedirect } : {}),
    ...(form.port ? { port: Number(form.port) } : {}),
    ...(probe ? { probe } : {}),
    ...(buildContext ? { buildContext } : {}),
    ...(target ? { target } : {}),
    ...(buildArgs.length > 0 ? { buildArgs: Object.fromEntries(buildArgs) } : {}),
    ...(volumes.length > 0 ? { volumes: Object.fromEntries(volumes) } : {}),
    ...(form.failover ? { failover: true } : {}),
    ...addedServicesOf(form),
  };
}
