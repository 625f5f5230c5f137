/** Reads a pod's incoming TCP connections from the output of ss(8). Pure. */

export interface ClientConnection {
  readonly client: string;
  /** False for a keep-alive or pooled connection that waits for its next request. */
  readonly isBusy: boolean;
}

export const ssArguments = ["--no-header", "--oneline", "-tni", "state", "listening", "state", "established"];

/** A response that is sent in parts counts as finished after this pause. */
const quietMs = 1000;

export function parseClientConnections(output: string): ClientConnection[] {
  const sockets = output.split("\n").map((line) => {
    const [state, unread, unsent, local = "", peer = ""] = line.trim().split(/\s+/);
    // ss omits a counter that is 0.
    const counter = (name: string) => Number(new RegExp(`\\b${name}:(\\d+)`).exec(line)?.[1] ?? 0);
    const [sentAgoMs, receivedAgoMs] = [counter("lastsnd"), counter("lastrcv")];
    const awaitsResponse = counter("bytes_received") > 0 && (counter("bytes_sent") === 0 || receivedAgoMs < sentAgoMs);
    const isBusy = awaitsResponse || sentAgoMs < quietMs || unread !== "0" || unsent !== "0";
    return { state, port: local.replace(/.*:/, ""), client: peer.replace(/^\[(::ffff:)?|\]?:\d+$/g, ""), isBusy };
  });
  const ports = new Set(sockets.flatMap(({ state, port }) => (state === "LISTEN" ? port : [])));
  return sockets.flatMap(({ state, port, client, isBusy }) =>
    state === "ESTAB" && ports.has(port) && !/^(127\.|::1$)/.test(client) ? { client, isBusy } : [],
  );
}
