import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { parseJson } from "../../lib/json/text.ts";
import { isRecord } from "../../lib/record.ts";
import type { ApiRequest, RestClient } from "./api_connection.ts";
import { RequestTimedOut } from "./errors.ts";

export interface WatchedEvent {
  readonly type: "ADDED" | "MODIFIED" | "DELETED" | "BOOKMARK";
  readonly object: unknown;
}

/** Yields the lines of a stream without their line endings, including an unterminated last line. */
export async function* readLines(stream: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  let partialLine = "";
  for await (const chunk of stream) {
    const parts = (partialLine + decoder.decode(chunk, { stream: true })).split("\n");
    partialLine = parts.pop() ?? "";
    yield* parts;
  }
  if (partialLine !== "") yield partialLine;
}

/**
 * Yields watch events until the server closes the watch, `signal` is aborted, or --request-timeout expires. An ERROR
 * event is thrown as a StatusError.
 */
export async function* watchEvents(
  api: RestClient,
  request: ApiRequest,
  signal?: AbortSignal,
): AsyncGenerator<WatchedEvent> {
  const query = [...(request.query ?? []), ["watch", "true"] as const];
  for await (const line of readLines(endQuietlyOnTimeout(await api.stream({ ...request, query }, signal)))) {
    if (line.trim() === "") continue;
    const event = parseEvent(api, line);
    if (!isRecord(event)) continue;
    const { type, object } = event;
    if (type === "ERROR") throw parseStatusError(500, JSON.stringify(object));
    if (type === "ADDED" || type === "MODIFIED" || type === "DELETED" || type === "BOOKMARK") yield { type, object };
  }
}

function parseEvent({ server }: RestClient, line: string): unknown {
  try {
    return parseJson(line);
  } catch {
    throw new Error(`${server} sent a watch event that is not JSON: check the server's URL, and try again`);
  }
}

async function* endQuietlyOnTimeout(stream: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield* stream;
  } catch (error) {
    if (!(error instanceof RequestTimedOut)) throw error;
  }
}
