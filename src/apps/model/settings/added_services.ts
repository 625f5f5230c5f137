/** Checks the settings that add databases and commands to an app. This module does no I/O. */

import type { DockerfileApp } from "../../compose/dockerfile_app.ts";
import { databaseNames, databasesOf, databaseVolume, pgvector } from "../../compose/source_code/databases.ts";
import { parseCommand, parseScheduledCommand } from "../../compose/syntax/command_line.ts";
import { releaseTimeoutProblem } from "./service_settings.ts";

type Settings = Pick<
  DockerfileApp,
  "databases" | "variables" | "volumes" | "releaseCommand" | "releaseTimeout" | "schedules" | "startCommand"
>;

export function databasesProblem({ databases = {}, variables = {}, volumes = {} }: Settings): string | undefined {
  for (const [name, version] of Object.entries(databases)) {
    if (!databaseNames.includes(name))
      return `--with ${JSON.stringify(name)} is not one of ${databaseNames.join(", ")}. For other services, write a Compose file`;
    if (!/^(\d[\w.-]{0,40})?$/.test(version))
      return `--with ${name} cannot have the version ${JSON.stringify(version)}. Use a tag that starts with the major version, or none`;
    if (name === pgvector && !/^(\d+(-(bookworm|trixie|forky))?)?$/.test(version))
      return `--with ${name} cannot have the version ${JSON.stringify(version)}. Its images have a major version and a Debian release, as in ${name}:17 or ${name}:17-trixie`;
  }
  if (Object.hasOwn(databases, "postgres") && Object.hasOwn(databases, pgvector))
    return "--with pgvector is the service postgres with another image, so leave out --with postgres";
  const chosen = databasesOf(databases);
  for (const [, { urlVariable, passwordVariable }, name] of chosen) {
    const [, , first] = chosen.find(([, other]) => other.urlVariable === urlVariable) ?? [];
    if (first !== name)
      return `--with ${first} and --with ${name} would both set ${urlVariable}. Remove one, as in --with ${first}-`;
    if (Object.hasOwn(variables, urlVariable))
      return `--with ${name} sets ${urlVariable}, but the app has a variable of that name. To use the new database, remove the variable with -e ${urlVariable}-`;
    if (!/^[\w.~+-]*$/.test(variables[passwordVariable] ?? ""))
      return `${passwordVariable} is used in a URL, so it may contain only letters, digits and the characters _.~+-`;
    if (Object.values(volumes).some((source) => source.split(":")[0] === databaseVolume(name)))
      return `--with ${name} keeps its data in the volume ${databaseVolume(name)}. Give --volume another name`;
  }
  return undefined;
}

export function commandsProblem(
  { releaseCommand, releaseTimeout, schedules = {}, startCommand }: Settings,
  hasServices: boolean,
): string | undefined {
  if (startCommand?.trim() === "") return "--start-command has no command";
  const release = releaseCommand ? parseCommand(releaseCommand) : undefined;
  if (typeof release === "string") return `--release-command ${release}`;
  const timeoutProblem = releaseTimeout && releaseTimeoutProblem(releaseTimeout);
  if (timeoutProblem) return `--release-timeout ${timeoutProblem}`;
  for (const [key, line] of Object.entries(schedules)) {
    const parsed = parseScheduledCommand(hasServices ? key.slice(key.indexOf("/") + 1) : key, line);
    if (typeof parsed === "string") return `--schedule ${JSON.stringify(key)} ${parsed}`;
  }
  return undefined;
}
