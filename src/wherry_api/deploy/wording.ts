/**
 * Words one message for the command line and for the console. The first names a setting by its flag, and the second by
 * its field. See "Codes" in ../../apps/DESIGN.md.
 */

export class Wording {
  readonly text: string;
  readonly consoleText: string;

  constructor(text: string, consoleText: string) {
    this.text = text;
    this.consoleText = consoleText;
  }

  toString(): string {
    return this.text;
  }
}

/** A string is the same for every reader. */
export type Message = string | Wording;

export const either = (text: string, consoleText: string) => new Wording(text, consoleText);

/** Advice that a form does not need, such as the syntax that removes an entry. */
export const onlyCli = (text: string) => either(text, "");

const consoleNames = {
  "--allow-from": "the allowed address",
  "--build-context": "the build context",
  "--cpus": "the CPU limit",
  "--memory": "the memory limit",
  "--password": "the password",
  "--port": "the port",
  "--probe": "the path to check",
  "--redirect": "the redirect",
  "--release-command": "the release command",
  "--release-timeout": "the release timeout",
  "--scale": "the number of copies",
  "--schedule": "the scheduled command",
  "--start-command": "the start command",
  "--sync-writes": "waiting for the second server",
  "--update-order": "the update order",
  "--volume": "the volume",
  "--with": "the database",
} as const;

export const settingName = (flag: keyof typeof consoleNames) => either(flag, consoleNames[flag]);

/** Fills in a template for both readers. A value that is no `Wording`, such as a user's text, stays as it is. */
export function worded(parts: readonly string[], ...values: readonly unknown[]): Wording {
  const forConsole = values.map((value) => (value instanceof Wording ? value.consoleText : value));
  return new Wording(String.raw({ raw: parts }, ...values), String.raw({ raw: parts }, ...forConsole));
}

/** Returns the console's text of a message or an error, or undefined if it has none of its own. */
export function consoleTextOf(source: unknown): string | undefined {
  const text: unknown = typeof source === "object" && source !== null && Reflect.get(source, "consoleText");
  return typeof text === "string" ? text : undefined;
}
