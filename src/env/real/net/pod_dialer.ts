/** TCP connections to pods. Implements the interface in node/host.ts. */
import { connect } from "node:net";
import type { RawConnection } from "../../http.ts";
import { rawConnection } from "../http/raw_connection.ts";

/** What Go says of an error's code. */
const causes: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connect: connection refused",
  EHOSTUNREACH: "connect: no route to host",
  ENETUNREACH: "connect: network is unreachable",
  ETIMEDOUT: "i/o timeout",
  ECONNRESET: "connect: connection reset by peer",
};

/** "connect: connection refused" and the like, as Kubernetes' clients know them. */
export function dialFailure(error: Error): string {
  const code = "code" in error ? String(error.code) : "";
  return causes[code] ?? error.message;
}

/** The same of an error that says no more than its code: Bun's fetch asks whether "the computer" can "access the url". Others are as they were. */
export function withDialFailure(error: unknown, url: string): unknown {
  const code = error instanceof Error && "code" in error ? String(error.code) : "";
  const cause = causes[code];
  if (cause === undefined) return error;
  const { hostname, port, protocol } = new URL(url);
  const where = `${hostname}:${port || (protocol === "https:" ? 443 : 80)}`;
  return Object.assign(new Error(`dial tcp ${where}: ${cause}`), { code });
}

export const realDialer = {
  /** Rejects with "dial tcp ADDRESS:PORT: connect: connection refused", as Kubernetes' clients know it. */
  connect(address: string, port: number, signal: AbortSignal): Promise<RawConnection> {
    return new Promise((resolve, reject) => {
      const where = `dial tcp ${address}:${port}`;
      if (signal.aborted) {
        reject(new Error(`${where}: operation was canceled`));
        return;
      }
      const socket = connect({ host: address, port, allowHalfOpen: true });
      const stop = () => {
        socket.destroy();
        reject(new Error(`${where}: i/o timeout`));
      };
      signal.addEventListener("abort", stop, { once: true });
      socket.once("error", (cause) => {
        signal.removeEventListener("abort", stop);
        reject(new Error(`${where}: ${dialFailure(cause)}`, { cause }));
      });
      socket.once("connect", () => {
        signal.removeEventListener("abort", stop);
        socket.on("error", () => undefined);
        resolve(rawConnection(socket));
      });
    });
  },
};
