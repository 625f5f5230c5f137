/** The parts of systemd.syntax(7) and systemd.exec(5) that determine a service's arguments and environment. */

const normalizeText = (text: string) => text.replaceAll("\r\n", "\n");

/** The assignments in the [Service] section of a unit, in order. */
export function serviceDirectives(unit: string): [name: string, value: string][] {
  const lines = normalizeText(unit)
    .replace(/^[ \t]*[#;].*\n?/gm, "")
    .replaceAll("\\\n", " ")
    .split("\n");
  const directives: [string, string][] = [];
  let section = "";
  for (const line of lines.map((text) => text.trim())) {
    if (line.startsWith("[")) section = line;
    const [, name, value = ""] = /^(\w+)\s*=\s*(.*)$/.exec(line) ?? [];
    if (section === "[Service]" && name !== undefined) directives.push([name, value]);
  }
  return directives;
}

/** Splits the value of ExecStart or Environment at white space, and removes quotes. */
export function splitArguments(value: string): string[] {
  const items = value.match(/(?:"(?:\\.|[^"\\])*"|'[^']*'|\\.|[^\s"'\\])+/g) ?? [];
  return items.map((item) =>
    item.replace(
      /"((?:\\.|[^"\\])*)"|'([^']*)'|\\(.)/g,
      (_, doubleQuoted?: string, singleQuoted?: string, escaped?: string) =>
        doubleQuoted === undefined ? (singleQuoted ?? escaped ?? "") : doubleQuoted.replace(/\\(.)/g, "$1"),
    ),
  );
}

/**
 * Substitutes variables in ExecStart. An argument that is exactly `$NAME` can expand to several arguments, because its
 * value is split at white space. The value of `${NAME}` is never split.
 */
export function expandArguments(args: readonly string[], environment: Readonly<Record<string, string>>): string[] {
  return args.flatMap((argument) =>
    /^\$\w+$/.test(argument)
      ? splitArguments(environment[argument.slice(1)] ?? "")
      : argument.replace(/\$\$|%%|\$\{(\w+)\}/g, (match, name?: string) =>
          name === undefined ? match.slice(1) : (environment[name] ?? ""),
        ),
  );
}

const assignmentPattern =
  /^[ \t]*([A-Za-z_]\w*)[ \t]*=[ \t]*(?:"((?:\\[\s\S]|[^"\\])*)"|'([^']*)'|((?:\\[\s\S]|[^\n\\])*))/gm;

/** The variables of an EnvironmentFile. The last assignment wins. */
export function parseEnvironmentFile(text: string): Record<string, string> {
  const variables: Record<string, string> = {};
  for (const [, name = "", doubleQuoted, singleQuoted, bare = ""] of normalizeText(text).matchAll(assignmentPattern))
    variables[name] =
      singleQuoted ?? doubleQuoted?.replace(/\\\n|\\(["\\`$])/g, "$1") ?? bare.replace(/\\\n|\\(.)/g, "$1").trimEnd();
  return variables;
}

/** A line for an EnvironmentFile. */
export function formatAssignment(name: string, value: string): string {
  return `${name}=${/^[\w@%+=:,./-]*$/.test(value) ? value : `"${value.replace(/["\\`$]/g, "\\$&")}"`}`;
}
