/** Converts between `databases` or `schedules` and their text. The web console imports this file. */

type Entry = [name: string, value: string | null];

/** Parses "NAME" or "NAME:VERSION". "NAME-" removes the database. */
export function parseDatabaseText(text: string): Entry {
  const [name = "", ...version] = text.split(":");
  return version.length === 0 && name.endsWith("-") ? [name.slice(0, -1), null] : [name, version.join(":")];
}

export const databaseText = ([name, version]: readonly [string, string]): string =>
  version ? `${name}:${version}` : name;

/** Parses "NAME=SCHEDULE COMMAND". "NAME-" removes the command. Returns undefined if the text has no name. */
export function parseScheduleText(text: string): Entry | undefined {
  const [, name, line = null] = /^(?!(?:CRON_)?TZ=)([^\s=]+)(?:=(.*)|-)$/s.exec(text) ?? [];
  return name === undefined ? undefined : [name, line];
}
