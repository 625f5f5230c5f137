/** The form fields for an app's settings, other than its variables and profiles. */

import type { TlsMode } from "../../../../../wherry_api/networking/tls_annotation.ts";
import { databaseText, parseDatabaseText, parseScheduleText } from "../../../../deploy/settings/added_service_text.ts";
import type { AppSettings } from "../../../../deploy/settings/schema.ts";
import { parseVolumeText, volumeText } from "../../../../deploy/settings/volume_text.ts";

export interface DomainForm {
  readonly host: string;
  readonly port: string;
  readonly tls: TlsMode;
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
  /** Lines of NAME=SCHEDULE COMMAND. */
  readonly schedules: string;
}

type FormSettings = Omit<AppSettings, "variables" | "profiles">;

export function domainFormOf(settings: FormSettings): DomainForm {
  const {
    host = "",
    port,
    tls = "auto",
    probe = "",
    buildContext = "",
    target = "",
    buildArgs = {},
    volumes = {},
  } = settings;
  return {
    ...{ host, tls, probe, buildContext, target },
    port: `${port ?? ""}`,
    buildArgs: Object.entries(buildArgs)
      .map(([name, value]) => `${name}=${value}`)
      .join("\n"),
    volumes: Object.entries(volumes).map(volumeText).join("\n"),
    databases: Object.entries(settings.databases ?? {})
      .map(databaseText)
      .join(", "),
    releaseCommand: settings.releaseCommand ?? "",
    schedules: Object.entries(settings.schedules ?? {})
      .map((entry) => entry.join("="))
      .join("\n"),
  };
}

const linesOf = (text: string) => text.split("\n").flatMap((line) => line.trim() || []);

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
  const schedules = linesOf(form.schedules).map(parseSchedule);
  return {
    ...(databases.length > 0 ? { databases: Object.fromEntries(databases) } : {}),
    ...(form.releaseCommand.trim() ? { releaseCommand: form.releaseCommand } : {}),
    ...(schedules.length > 0 ? { schedules: Object.fromEntries(schedules) } : {}),
  };
}

/**
 * Converts the form to settings, omitting empty fields. A pasted URL such as https://shop.example.com/ is reduced to
 * its hostname. Throws if a build argument or a scheduled command is malformed.
 */
export function domainOf(form: DomainForm): FormSettings {
  const host = form.host.trim().replace(/^https?:\/\/|\/$/g, "");
  const [probe, buildContext, target] = [form.probe.trim(), form.buildContext.trim(), form.target.trim()];
  const buildArgs = linesOf(form.buildArgs).map(parseBuildArg);
  const volumes = linesOf(form.volumes)
    .map(parseVolumeText)
    .flatMap(([path, source]) => (source === null ? [] : [[path, source]]));
  return {
    ...(host ? { host, tls: form.tls } : {}),
    ...(form.port ? { port: Number(form.port) } : {}),
    ...(probe ? { probe } : {}),
    ...(buildContext ? { buildContext } : {}),
    ...(target ? { target } : {}),
    ...(buildArgs.length > 0 ? { buildArgs: Object.fromEntries(buildArgs) } : {}),
    ...(volumes.length > 0 ? { volumes: Object.fromEntries(volumes) } : {}),
    ...addedServicesOf(form),
  };
}
