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

export const consoleNames = {
  "-e": "the variable",
  "--allow-from": "the allowed address",
  "--build-arg": "the build argument",
  "--build-context": "the build context",
  "--continuous-backup": "continuous backup",
  "--cpus": "the CPU limit",
  "--env-file": "the variables of",
  "--failover": "failover",
  "--host": "the domain",
  "--https-redirect": "the redirect to HTTPS",
  "--memory": "the memory limit",
  "--no-allow-from": "no allowed addresses",
  "--no-continuous-backup": "continuous backup turned off",
  "--no-cpus": "no CPU limit",
  "--no-data": '"Copy the data" cleared',
  "--no-https-redirect": "unencrypted HTTP",
  "--no-password": "no password",
  "--no-probe": "checks turned off",
  "--no-procfile": "the default setting for the Procfile",
  "--no-sync-writes": "failover alone",
  "--password": "the password",
  "--port": "the port",
  "--probe": "the path to check",
  "--procfile": "the Procfile",
  "--redirect": "the redirect",
  "--release-command": "the release command",
  "--release-timeout": "the release timeout",
  "--scale": "the number of copies",
  "--schedule": "the scheduled command",
  "--start-command": "the start command",
  "--sync-writes": "waiting for the second server",
  "--target": "the build target",
  "--tls": "the certificate",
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
