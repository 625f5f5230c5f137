/** Converts between a domain and the text of `--host`. The web console imports this file. */

export interface DomainText {
  readonly host: string;
  readonly service?: string | undefined;
  /** Not validated. */
  readonly port?: string | undefined;
}

/** The key of a password or an allow-list that applies to every domain without one of its own. */
export const everyDomain = "*";

/** Parses "HOSTNAME", "SERVICE=HOSTNAME", "SERVICE:PORT=HOSTNAME" or ":PORT=HOSTNAME". */
export function parseDomainText(text: string): DomainText {
  const [, service, port, host = ""] = /^(?:([^:=]*)(?::([^=]*))?=)?(.*)$/s.exec(text) ?? [];
  return { host: host.toLowerCase(), service: service || undefined, port };
}

/** Returns the part before the "=", which is the value of an entry in the `domains` setting. */
export const backendText = ({ service = "", port }: DomainText): string =>
  port === undefined ? service : `${service}:${port}`;

export const entryText = ([host, backend]: readonly [string, string]): string =>
  backend === "" ? host : `${backend}=${host}`;

export const withService = (text: string, service: string | undefined): string => {
  const domain = parseDomainText(text);
  return entryText([domain.host, backendText({ ...domain, service: domain.service ?? service })]);
};

/** Returns the text of each domain, the main one first. */
export const domainTexts = (settings: {
  readonly host?: string | undefined;
  readonly domains?: Readonly<Record<string, string>> | undefined;
}): string[] => [...(settings.host ? [settings.host] : []), ...Object.entries(settings.domains ?? {}).map(entryText)];

/** Returns a redirect, a password or an allow-list as its flag takes it. */
export const perDomainText = ([host, value]: readonly [string, string]): string =>
  host === everyDomain ? value : `${host}=${value}`;

export const usersOf = (htpasswd: string): string[] => htpasswd.split("\n").map((line) => line.replace(/:.*/, ""));
