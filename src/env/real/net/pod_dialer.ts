/** Opens TCP connections to pods. Implements `Dialer` from node/host.ts. */
import { connect } from "node:net";
import type { RawConnection } from "../../http.ts";
import { rawConnection } from "../http/raw_connection.ts";

/** Go's message for each error code. */
const goMessagesByCode: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connect: connection refused",
  EHOSTUNREACH: "connect: no route to host",
  ENETUNREACH: "connect: network is unreachable",
  ETIMEDOUT: "i/o timeout",
  ECONNRESET: "connect: connection reset by peer",
};

/** Describes a connection error as Go does, such as "connect: connection refused". */
export function describeDialError(error: Error): string {
  const code = "code" in error ? String(error.code) : "";
  return goMessagesByCode[code] ?? error.message;
}

/**
 * Converts a connection error from Bun's fetch to Go's format, because Bun's message is generic. Other errors are
 * returned unchanged.
 */
export function toGoDialError(error: unknown, url: string): unknown {
  const code = error instanceof Error && "code" in error ? String(error.code) : "";
  const cause = goMessagesByCode[code];
  if (cause === undefined) return error;
  const { hostname, port, protocol } = new URL(url);
  const dialTarget = `${hostname}:${port || (protocol === "https:" ? 443 : 80)}`;
  return Object.assign(new Error(`dial tcp ${dialTarget}: ${cause}`), { code });
}

export const realDialer = {
  /**
   * Opens a TCP connection. Throws with a Go-style message, such as "dial tcp ADDRESS:PORT: connect: connection
   * refused".
   */
  connect(address: string, port: number, signal: AbortSignal): Promise<RawConnection> {
    return new Promise((resolve, reject) => {
      const dialTarget = `dial tcp ${address}:${port}`;
      if (signal.aborted) {
        reject(new Error(`${dialTarget}: operation was canceled`));
        return;
      }
      const socket = connect({ host: address, port, allowHalfOpen: true });
      const onAbort = () => {
        socket.destroy();
        reject(new Error(`${dialTarget}: i/o timeout`));
      };
      signal.addEventListener("abort", onAbort, { once: true });
      socket.once("error", (cause) => {
        signal.removeEventListener("abort", onAbort);
        // The error has no `cause`, because describeError would repeat it in other words.
        reject(new Error(`${dialTarget}: ${describeDialError(cause)}`));
      });
      socket.once("connect", () => {
        signal.removeEventListener("abort", onAbort);
        socket.on("error", () => undefined);
        resolve(rawConnection(socket));
      });
    });
  },
};
