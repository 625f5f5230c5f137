/** Helpers for hop-by-hop headers and connection upgrades, shared by all HTTP proxies. */
import type { RawConnection } from "./http.ts";

/** Headers that apply to a single connection and must not be forwarded (RFC 9110, 7.6.1). */
const hopByHopHeaders = [
  "connection",
  "keep-alive",
  "proxy-authenticate",
  "proxy-authorization",
  "proxy-connection",
  "te",
  "trailer",
  "transfer-encoding",
  "upgrade",
];

export function wantsUpgrade({ headers }: Request): boolean {
  return /\bupgrade\b/i.test(headers.get("connection") ?? "") && headers.has("upgrade");
}

export function removeHopByHopHeaders(headers: Headers): void {
  const connectionOptions = (headers.get("connection") ?? "").split(",").map((token) => token.trim());
  for (const name of [...hopByHopHeaders, ...connectionOptions]) if (/^[\w-]+$/.test(name)) headers.delete(name);
}

/** Copies data in both directions, until both connections reach end of input or either connection fails. */
export async function splice(client: RawConnection, server: RawConnection): Promise<void> {
  const copy = async (from: RawConnection, to: RawConnection) => {
    try {
      for await (const bytes of from.input) await to.write(bytes);
      to.end();
    } catch {
      // Close both sides, so that neither waits for data that will never arrive.
      from.close();
      to.close();
    }
  };
  await Promise.all([copy(client, server), copy(server, client)]);
  server.close();
}
