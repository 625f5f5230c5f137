/**
 * Kubernetes' remote command protocol over WebSocket. The first byte of each frame is its channel number. The versions
 * differ as follows:
 * - channel.k8s.io reports a failure as plain text on the error channel, and does not report success. It is the default
 *   if the client offers no subprotocol.
 * - v4 sends a JSON Status on the error channel.
 * - v5 adds the frame [255, channel], which half-closes a channel so that, for example, `cat` sees end of file.
 */

import type { WebSocketConnection } from "../../../env/http.ts";
import { describeError } from "../../../env/log.ts";
import type { StatusError } from "../../../kinds/meta/status_error.ts";
import { isRecord } from "../../../lib/record.ts";
import type { ContainerStream } from "../../../wherry_api/node/kubelet_request_handler.ts";
import { stringAt } from "../codec/json_value.ts";

export const jsonStatusProtocols: readonly string[] = ["v5.channel.k8s.io", "v4.channel.k8s.io"];
export const webSocketChannelProtocols: readonly string[] = [...jsonStatusProtocols, "channel.k8s.io", ""];

const channel = { stdin: 0, stdout: 1, stderr: 2, error: 3, resize: 4, close: 255 } as const;
const encoder = new TextEncoder();

export interface ChannelOptions {
  readonly stdin: boolean;
  readonly stdout: boolean;
  readonly stderr: boolean;
}

/** Copies data in both directions until the process exits or the client disconnects. */
export async function serveChannels(
  connection: WebSocketConnection,
  stream: ContainerStream,
  options: ChannelOptions,
): Promise<void> {
  // Input is copied in the background, and stops when the connection closes.
  const inputCopied = copyInput(connection, stream, options).then(
    () => stream.close(),
    () => stream.close(),
  );
  let status: unknown;
  try {
    for await (const { stream: name, bytes } of stream.output)
      if (options[name]) await connection.send(frame(channel[name], bytes));
    status = exitStatus(await stream.exitCode);
  } catch (error) {
    status = internalErrorStatus(`error executing command in container: ${describeError(error)}`);
  }
  await sendStatus(connection, status);
  connection.close(1000);
  stream.close();
  await inputCopied;
}

/** Sends an error on the error channel, and closes the connection. Used if the container stream could not be opened. */
export async function closeWithError(connection: WebSocketConnection, rejection: StatusError): Promise<void> {
  await sendStatus(connection, rejection.toStatus());
  connection.close(1000);
}

async function sendStatus(connection: WebSocketConnection, status: unknown): Promise<void> {
  const isPlainTextProtocol = !jsonStatusProtocols.includes(connection.protocol);
  const text = isPlainTextProtocol ? stringAt(status, "message") : JSON.stringify(status);
  if (text !== "") await connection.send(frame(channel.error, encoder.encode(text)));
}

async function copyInput(
  connection: WebSocketConnection,
  stream: ContainerStream,
  options: ChannelOptions,
): Promise<void> {
  let isStdinOpen = options.stdin;
  for await (const message of connection.messages) {
    const payload = message.subarray(1);
    switch (message[0]) {
      case channel.stdin:
        if (isStdinOpen && payload.length > 0) await stream.writeStdin(payload);
        break;
      case channel.resize: {
        const size = parseTerminalSize(payload);
        if (size) await stream.resize(size.columns, size.rows).catch(() => undefined);
        break;
      }
      case channel.close:
        if (isStdinOpen && payload[0] === channel.stdin && connection.protocol === "v5.channel.k8s.io") {
          isStdinOpen = false;
          stream.endStdin();
        }
        break;
    }
  }
}

export function parseTerminalSize(
  payload: Uint8Array,
): { readonly columns: number; readonly rows: number } | undefined {
  try {
    const size: unknown = JSON.parse(new TextDecoder().decode(payload));
    if (!isRecord(size)) return undefined;
    const { Width: columns, Height: rows } = size;
    return typeof columns === "number" && typeof rows === "number" ? { columns, rows } : undefined;
  } catch {
    return undefined;
  }
}

function frame(channelNumber: number, bytes: Uint8Array): Uint8Array {
  const result = new Uint8Array(bytes.length + 1);
  result[0] = channelNumber;
  result.set(bytes, 1);
  return result;
}

export function exitStatus(code: number | undefined): unknown {
  if (code === undefined || code === 0) return { metadata: {}, status: "Success" };
  const message = `command terminated with non-zero exit code: exit status ${code}`;
  return failureStatus("NonZeroExitCode", undefined, message, [{ reason: "ExitCode", message: String(code) }]);
}

/** The Status for a command that could not be started or was interrupted. */
export function internalErrorStatus(message: string): unknown {
  return failureStatus("InternalError", 500, message, []);
}

function failureStatus(
  reason: string,
  code: number | undefined,
  message: string,
  causes: readonly { readonly reason: string; readonly message: string }[],
): unknown {
  return {
    metadata: {},
    status: "Failure",
    message,
    reason,
    ...(causes.length > 0 ? { details: { causes } } : {}),
    ...(code === undefined ? {} : { code }),
  };
}
