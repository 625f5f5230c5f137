/** Reads a pod's incoming TCP connections from the output of ss(8). Pure. */

export interface ClientConnection {
  readonly client: string;
  readonly clientPort: number;
  /** False for a keep-alive or pooled connection that waits for its next request. */
  readonly isBusy: boolean;
  /** Whether it is idle, or has answered a recent request. A long response that is still being sent has not. */
  readonly hasAnswered: boolean;
}

export const ssArguments = ["--no-header", "--oneline", "-tni", "state", "listening", "state", "established"];

/** An IPv4 address also matches its IPv4-mapped form. */
export const ssCloseArguments = (connections: readonly ClientConnection[]) => [
  ...["--kill", "-tn", "state", "established"],
  connections.map(({ client, clientPort }) => `dst ${client}:${clientPort}`).join(" or "),
];

/** A response that is sent in parts counts as finished after this pause. */
const quietMs = 1000;

const portOf = (address: string) => Number(address.replace(/.*:/, ""));

export function parseClientConnections(output: string): ClientConnection[] {
  const sockets = output.split("\n").map((line) => {
    const [state, unread, unsent, local = "", peer = ""] = line.trim().split(/\s+/);
    // ss omits a counter that is 0.
    const counter = (name: string) => Number(new RegExp(`\\b${name}:(\\d+)`).exec(line)?.[1] ?? 0);
    const sentAgoMs = counter("lastsnd");
    const receivedAgoMs = counter("lastrcv");
    const awaitsResponse = counter("bytes_received") > 0 && (counter("bytes_sent") === 0 || receivedAgoMs < sentAgoMs);
    const hasWork = awaitsResponse || unread !== "0" || unsent !== "0";
    const isBusy = hasWork || sentAgoMs < quietMs;
    const hasAnswered = !isBusy || (!hasWork && receivedAgoMs < quietMs);
    const client = peer.replace(/^\[(::ffff:)?|\]?:\d+$/g, "");
    return { state, port: portOf(local), connection: { client, clientPort: portOf(peer), isBusy, hasAnswered } };
  });
  const ports = new Set(sockets.flatMap(({ state, port }) => (state === "LISTEN" ? port : [])));
  return sockets.flatMap(({ state, port, connection }) =>
    state === "ESTAB" && ports.has(port) && !/^(127\.|::1$)/.test(connection.client) ? connection : [],
  );
}
