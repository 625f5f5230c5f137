/** Parses a Procfile. */
import { ComposeError } from "../syntax/compose_error.ts";

/** Returns the commands by service name. Throws ComposeError, because a skipped line would be a missing service. */
export function parseProcfile(text: string): Map<string, string> {
  const commands = new Map<string, string>();
  for (const [index, line] of text.split(/\r\n?|\n/).entries()) {
    if (/^\s*(#|\/\/|$)/.test(line)) continue;
    const [, name = "", command] = /^([a-z0-9][\w-]{0,39})\s*:\s*(\S.*)$/is.exec(line.trim()) ?? [];
    const service = name.toLowerCase().replaceAll("_", "-");
    const problem = (cause: string) => new ComposeError(`Procfile, line ${index + 1}: ${cause}`);
    if (command === undefined) throw problem('expected NAME: COMMAND, such as "web: node server.js"');
    if (commands.has(service)) throw problem(`${service} is defined twice. Remove one`);
    if (command.includes("\0") || command.includes("\u00a0"))
      throw problem("the command has a no-break space or a NUL character, which a shell cannot read. Type it again");
    if (command.endsWith("\\")) throw problem("a command cannot continue on the next line. Join the lines");
    commands.set(service, command);
  }
  return commands;
}

/** Returns the arguments that run a shell command, such that the last program of a simple one receives signals. */
export function processArguments(command: string): string[] {
  if (/^[\w./@:-]+( +[\w./@:=,+-]+)*$/.test(command) && !command.startsWith("exec ")) return command.split(/ +/);
  const steps = command.split("&&");
  const last = steps.pop()?.trim() ?? "";
  const unquoted = last.replace(/'[^']*'|"[^"]*"/g, "");
  const isSimple = !/[;|&()`'"\n]|^(exec|cd|export|source|wait|\.)(\s|$)/.test(unquoted) && !/["']/.test(steps.join());
  const exec = /^\w+=/.test(last) ? "exec env" : "exec";
  return ["/bin/sh", "-c", isSimple ? [...steps.map((step) => step.trim()), `${exec} ${last}`].join(" && ") : command];
}
