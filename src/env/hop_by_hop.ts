/** Hop-by-hop handling that all HTTP proxies share. Pure. */
import type { RawConnection } from "./http.ts";

/** Of one connection only (RFC 9110, 7.6.1). */
const hopByHop = [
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

export function withoutHopByHop(headers: Headers): void {
  const named = (headers.get("connection") ?? "").split(",").map((word) => word.trim());
  for (const name of [...hopByHop, ...named]) if (/^[\w-]+$/.test(name)) headers.delete(name);
}

/** Copies both ways until both directions have ended, or one has broken. */
export async function splice(client: RawConnection, server: RawConnection): Promise<void> {
  const copy = async (from: RawConnection, to: RawConnection) => {
    try {
      for await (const bytes of from.input) await to.write(bytes);
      to.end();
    } catch {
      // Nothing more can be carried: the other end is cut, not left waiting.
      from.close();
      to.close();
    }
  };
  await Promise.all([copy(client, server), copy(server, client)]);
  server.close();
}
