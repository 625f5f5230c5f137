/** Checks the settings that add databases and commands to an app. This module does no I/O. */

import { either, type Message, onlyCli, settingName, worded } from "../../../wherry_api/deploy/wording.ts";
import type { DockerfileApp } from "../../compose/dockerfile_app.ts";
import { databaseNames, databasesOf, databaseVolume, pgvector } from "../../compose/source_code/databases.ts";
import { parseCommand, parseScheduledCommand } from "../../compose/syntax/command_line.ts";
import { releaseTimeoutProblem } from "./service_settings.ts";

type Settings = Pick<
  DockerfileApp,
  "databases" | "variables" | "volumes" | "releaseCommand" | "releaseTimeout" | "schedules" | "startCommand"
>;

export function databasesProblem({ databases = {}, variables = {}, volumes = {} }: Settings): Message | undefined {
  for (const [name, version] of Object.entries(databases)) {
    if (!databaseNames.includes(name))
      return worded`${settingName("--with")} ${JSON.stringify(name)} is not one of ${databaseNames.join(", ")}. For other services, write a Compose file`;
    if (!/^(\d[\w.-]{0,40})?$/.test(version))
      return worded`${settingName("--with")} ${name} cannot have the version ${JSON.stringify(version)}. Use a tag that starts with the major version, or none`;
    if (name === pgvector && !/^(\d+(-(bookworm|trixie|forky))?)?$/.test(version))
      return worded`${settingName("--with")} ${name} cannot have the version ${JSON.stringify(version)}. Its images have a major version and a Debian release, as in ${name}:17 or ${name}:17-trixie`;
  }
  if (Object.hasOwn(databases, "postgres") && Object.hasOwn(databases, pgvector))
    return worded`${settingName("--with")} pgvector is the service postgres with another image, so leave out ${settingName("--with")} postgres`;
  const chosen = databasesOf(databases);
  for (const [, { urlVariable, passwordVariable }, name] of chosen) {
    const [, , first] = chosen.find(([, other]) => other.urlVariable === urlVariable) ?? [];
    if (first !== name)
      return worded`${settingName("--with")} ${first} and ${settingName("--with")} ${name} would both set ${urlVariable}. Remove one${onlyCli(`, as in --with ${first}-`)}`;
    if (Object.hasOwn(variables, urlVariable))
      return worded`${settingName("--with")} ${name} sets ${urlVariable}, but the app has a variable of that name. To use the new database, remove the variable${either(` with -e ${urlVariable}-`, " under Variables")}`;
    if (!/^[\w.~+-]*$/.test(variables[passwordVariable] ?? ""))
      return `${passwordVariable} is used in a URL, so it may contain only letters, digits and the characters _.~+-`;
    if (Object.values(volumes).some((source) => source.split(":")[0] === databaseVolume(name)))
      return worded`${settingName("--with")} ${name} keeps its data in the volume ${databaseVolume(name)}. Give ${settingName("--volume")} another name`;
  }
  return undefined;
}

export function commandsProblem(
  { releaseCommand, releaseTimeout, schedules = {}, startCommand }: Settings,
  hasServices: boolean,
): Message | undefined {
  if (startCommand?.trim() === "") return worded`${settingName("--start-command")} has no command`;
  const release = releaseCommand ? parseCommand(releaseCommand) : undefined;
  if (typeof release === "string") return worded`${settingName("--release-command")} ${release}`;
  const timeoutProblem = releaseTimeout && releaseTimeoutProblem(releaseTimeout);
  if (timeoutProblem) return worded`${settingName("--release-timeout")} ${timeoutProblem}`;
  for (const [key, line] of Object.entries(schedules)) {
    const parsed = parseScheduledCommand(hasServices ? key.slice(key.indexOf("/") + 1) : key, line);
    if (typeof parsed === "string") return worded`${settingName("--schedule")} ${JSON.stringify(key)} ${parsed}`;
  }
  return undefined;
}
