/** The text form of an entry of the setting `updateOrder`. It imports nothing, so that the console can load it. */

/** The key of the order that names no service. */
export const everyService = "*";

export const updateOrderText = ([service, order]: readonly [string, string]): string =>
  service === everyService ? order : `${service}=${order}`;

/** Parses [SERVICE=]ORDER. The order is null for "SERVICE-" and for "", which remove an entry. */
export function parseUpdateOrderText(text: string): [service: string, order: string | null] {
  const [, service, order = null] = /^([^=]+)(?:=(.*)|-)$/.exec(text) ?? [];
  return service === undefined ? [everyService, text || null] : [service, order];
}
