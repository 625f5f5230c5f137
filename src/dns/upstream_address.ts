import { ipFamily } from "../lib/ip.ts";
import type { ServerAddress } from "./forwarder.ts";

/**
 * Normalizes "192.0.2.53", "192.0.2.53:5353", "[2001:db8::53]:53" or "dns://..." to an address with a port. Returns
 * undefined for anything else.
 */
export function parseUpstreamAddress(text: string): ServerAddress | undefined {
  const withoutScheme = text.replace(/^dns:\/\//, "");
  if (ipFamily(withoutScheme) !== undefined) return `${withoutScheme}:53`;
  const [, address = "", port = ""] = /^\[?([^\]]+?)\]?:(\d{1,5})$/.exec(withoutScheme) ?? [];
  const portNumber = Number(port);
  return ipFamily(address) !== undefined && portNumber >= 1 && portNumber <= 65_535
    ? `${address}:${portNumber}`
    : undefined;
}
