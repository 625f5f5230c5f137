import type { Query } from "../../client/rest/api_connection.ts";
import type { WebSocketClientConnection } from "../../env/http.ts";
import type { Terminal } from "../../env/terminal.ts";
import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { isRecord } from "../../lib/record.ts";

/** Only v5 is supported, because earlier subprotocols cannot half-close standard input. */
export const channelProtocols = ["v5.channel.k8s.io"];

/** The channel numbers. The first byte of each WebSocket message identifies its channel. */
const stdinChannel = 0;
const stdoutChannel = 1;
const stderrChannel = 2;
const statusChannel = 3;
const resizeChannel = 4;
const halfCloseChannel = 255;

export interface StreamOptions {
  readonly stdin: boolean;
  readonly tty: boolean;
}

/** The query parameters of an exec or attach request. */
export function streamQuery(
  container: string,
  { stdin: withInput, tty }: StreamOptions,
  command: readonly string[] = [],
): Query {
  return [
    ...command.map((arg) => ["command", arg] as const),
    ["container", container] as const,
    ...(withInput ? [["stdin", "true"] as const] : []),
    ["stdout", "true"] as const,
    ...(tty ? [["tty", "true"] as const] : [["stderr", "true"] as const]),
  ];
}

/**
 * Connects a container's streams to the terminal until the process exits. Resolves to its exit code, or 0 if the server
 * sent none. Throws StatusError if the server could not run the process.
 */
export async function streamContainer(
  connection: WebSocketClientConnection,
  terminal: Terminal,
  options: StreamOptions,
): Promise<number> {
  const frame = (channel: number, bytes: Uint8Array): Uint8Array => {
    const framed = new Uint8Array(bytes.length + 1);
    framed[0] = channel;
    framed.set(bytes, 1);
    return framed;
  };
  const sendSize = () => {
    const size = terminal.size();
    if (size === undefined) return;
    const text = `${JSON.stringify({ Width: size.columns, Height: size.rows })}\n`;
    void connection.send(frame(resizeChannel ?? 4, new TextEncoder().encode(text)));
  };
  const stopResizing = options.tty ? terminal.onResize(sendSize) : () => undefined;
  if (options.tty) {
    terminal.setRaw(true);
    sendSize();
  }
  if (options.stdin)
    void (async () => {
      for await (const bytes of terminal.input()) await connection.send(frame(stdinChannel ?? 0, bytes));
      await connection.send(Uint8Array.of(halfCloseChannel ?? 255, stdinChannel ?? 0));
      // Ignore input errors, because the status channel reports the result.
    })().catch(() => undefined);
  try {
    for await (const message of connection.messages) {
      const bytes = message.subarray(1);
      if (message[0] === stdoutChannel) await terminal.write(bytes);
      else if (message[0] === stderrChannel) await terminal.writeError(bytes);
      else if (message[0] === statusChannel) {
        const code = exitCode(new TextDecoder().decode(bytes));
        connection.close(1000);
        return code;
      }
    }
  } finally {
    stopResizing();
    if (options.tty) terminal.setRaw(false);
  }
  const { code, reason } = await connection.closed;
  if (code === 1000) return 0;
  throw new Error(`lost the connection to the container: code ${code}${reason === "" ? "" : `, ${reason}`}`);
}

/** Extracts the exit code from the Status that ends a stream. */
function exitCode(text: string): number {
  const status: unknown = JSON.parse(text);
  if (!isRecord(status) || status.status === "Success") return 0;
  const error = parseStatusError(500, text);
  if (error.reason !== "NonZeroExitCode") throw error;
  const cause = error.details?.causes?.find(({ reason }) => reason === "ExitCode");
  return Number(cause?.message ?? "1") || 1;
}
