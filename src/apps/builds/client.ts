/** The client side of an image build, which runs through the API. It is used by the CLI and by all deploy code. */
import { gzipSync } from "node:zlib";
import type { z } from "zod";
import { query, type RestClient } from "../../client/rest/api_connection.ts";
import { readLines } from "../../client/rest/watch.ts";
import type { Clock } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { childAbortController } from "../../lib/abort.ts";
import { concatBytes } from "../../lib/bytes.ts";
import {
  BuildEvent,
  BuildFailed,
  type BuildSpec,
  type BuiltImage,
  buildFailedError,
  buildsPath,
  type ContextPiece,
  CopiedFilesResult,
  copiedFilesTimeoutMs,
  type ImageQuery,
  ImageQueryResult,
  pieceBytes,
} from "./protocol.ts";

export interface BuildRequest {
  readonly namespace: string;
  readonly spec: z.input<typeof BuildSpec>;
  /** Returns the build context as a tar archive (see `packContext`). Called when the build leaves the queue. */
  archive(): AsyncIterable<Uint8Array>;
  onEvent?(event: Exclude<BuildEvent, { type: "done" }>): void | Promise<void>;
  /** Cancels the build. */
  readonly signal?: AbortSignal | undefined;
}

/** How long the server may be silent. It sends an empty line every 15 seconds. */
const idleTimeoutMs = 60_000;

/** Throws BuildFailed if the build fails or is superseded, and StatusError if the server rejects the request. */
export async function buildImage(api: RestClient, clock: Clock, request: BuildRequest): Promise<BuiltImage> {
  const stop = request.signal === undefined ? new AbortController() : childAbortController(request.signal);
  const connectionLostError = (cause: string) =>
    buildFailedError("NodeLost", `the build was cancelled, because the connection to the server was lost: ${cause}`);
  const startIdleTimer = () =>
    clock.schedule(idleTimeoutMs, () => stop.abort(connectionLostError("it does not respond")));
  const path = `${buildsPath}/${encodeURIComponent(request.namespace)}`;
  let idleTimer = startIdleTimer();
  async function* lines(response: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
    try {
      yield* readLines(response);
    } catch (error) {
      throw connectionLostError(describeError(error));
    }
  }
  try {
    for await (const line of lines(await api.stream({ method: "POST", path, body: request.spec }, stop.signal))) {
      idleTimer.cancel();
      const event = line === "" ? undefined : BuildEvent.safeParse(JSON.parse(line)).data;
      if (event?.type === "done") {
        if ("built" in event.outcome) return event.outcome.built;
        throw new BuildFailed(event.outcome.failure);
      }
      if (event !== undefined) await request.onEvent?.(event);
      if (event?.type === "upload")
        uploadContext(api, request, event, stop.signal).catch((error: unknown) => stop.abort(error));
      idleTimer = startIdleTimer();
    }
    throw connectionLostError("the response ended early");
  } catch (error) {
    throw stop.signal.aborted ? stop.signal.reason : error;
  } finally {
    idleTimer.cancel();
    stop.abort();
  }
}

/** Returns the image that the cluster has built from these inputs. */
export async function findBuiltImage(api: RestClient, namespace: string, body: ImageQuery, signal?: AbortSignal) {
  const path = `${buildsPath}/${encodeURIComponent(namespace)}/lookup`;
  try {
    return ImageQueryResult.parse(await api.json({ method: "POST", path, body }, signal)).built;
  } catch (error) {
    if (error instanceof StatusError && error.code === 403) return undefined;
    throw error;
  }
}

/** Returns the paths in its context of the files that were copied into an image. Throws if it cannot be read. */
export async function listCopiedFiles(
  api: RestClient,
  clock: Clock,
  { namespace, image }: { readonly namespace: string; readonly image: string },
  signal?: AbortSignal,
): Promise<string[]> {
  const stop = signal === undefined ? new AbortController() : childAbortController(signal);
  const timer = clock.schedule(copiedFilesTimeoutMs, () => stop.abort(new Error("the server has not answered")));
  const path = `${buildsPath}/${encodeURIComponent(namespace)}/files`;
  try {
    for await (const line of readLines(await api.stream({ method: "POST", path, body: { image } }, stop.signal))) {
      if (line === "") continue;
      const result = CopiedFilesResult.parse(JSON.parse(line));
      if ("problem" in result) throw new Error(result.problem);
      return result.paths;
    }
    throw new Error("the response ended early");
  } finally {
    timer.cancel();
    stop.abort();
  }
}

async function uploadContext(
  api: RestClient,
  { namespace, archive }: BuildRequest,
  { id, node }: { readonly id: string; readonly node: string },
  signal: AbortSignal,
): Promise<void> {
  const path = `${buildsPath}/${encodeURIComponent(namespace)}/context`;
  try {
    for await (const body of piecesOf(archive()))
      await api.json({ method: "POST", path, query: query({ id, node }), body }, signal);
  } catch (error) {
    // Ignore 410: the build has already ended, and its last event gives the reason.
    if (!(error instanceof StatusError && error.code === 410)) throw error;
  }
}

async function* piecesOf(archive: AsyncIterable<Uint8Array>): AsyncGenerator<ContextPiece> {
  const encode = (bytes: Uint8Array) => gzipSync(bytes, { level: 1 }).toString("base64");
  let pending: Uint8Array[] = [];
  let pendingBytes = 0;
  let offset = 0;
  for await (const chunk of archive) {
    pending.push(chunk);
    pendingBytes += chunk.length;
    if (pendingBytes < pieceBytes) continue;
    let bytes = concatBytes(pending);
    for (; bytes.length >= pieceBytes; bytes = bytes.subarray(pieceBytes), offset += pieceBytes)
      yield { offset, data: encode(bytes.subarray(0, pieceBytes)), isLast: false };
    pending = [bytes];
    pendingBytes = bytes.length;
  }
  yield { offset, data: encode(concatBytes(pending)), isLast: true };
}
