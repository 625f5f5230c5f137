/** The text form of a setting's entry that may name a service. It imports nothing, so that the console can load it. */

/** The key of the entry that names no service. */
export const everyService = "*";

export const serviceEntryText = ([service, value]: readonly [string, string]): string =>
  service === everyService ? value : `${service}=${value}`;

/** Parses [SERVICE=]VALUE. The value is null for "SERVICE-" and for "", which remove an entry. */
export function parseServiceEntryText(text: string): [service: string, value: string | null] {
  const [, service, value = null] = /^([^=]+)(?:=(.*)|-)$/.exec(text) ?? [];
  return service === undefined ? [everyService, text || null] : [service, value];
}
