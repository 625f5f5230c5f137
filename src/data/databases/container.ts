/** Runs a command in a database's container, as a stream from its input to its output. */
import type { ContainerStream } from "../../wherry_api/node/kubelet_request_handler.ts";

export type Chunks = AsyncIterable<Uint8Array>;
type Input = Chunks | Iterable<Uint8Array>;

/** Yields the command's output. Throws if its input throws, or unless it exits with 0. */
export type Exec = (command: readonly string[], input?: Input) => Chunks;

const maxErrorChars = 1500;
const maxAnswerChars = 16_000_000;
/** A write to another node is one message. */
const maxWriteBytes = 128 * 1024;

export function execWith(
  open: (command: readonly string[], hasInput: boolean) => Promise<ContainerStream>,
  signal: AbortSignal,
): Exec {
  return async function* (command, input) {
    signal.throwIfAborted();
    const stream = await open(command, input !== undefined);
    stream.exitCode.catch(() => undefined);
    const close = () => stream.close();
    let inputFailure: { readonly error: unknown } | undefined;
    if (input !== undefined)
      feed(stream, input).catch((error: unknown) => {
        inputFailure = { error };
        close();
      });
    signal.addEventListener("abort", close);
    try {
      signal.throwIfAborted();
      const decoder = new TextDecoder();
      let errors = "";
      for await (const { stream: name, bytes } of stream.output)
        if (name === "stdout") yield bytes;
        else errors = (errors + decoder.decode(bytes, { stream: true })).slice(-maxErrorChars);
      if (inputFailure !== undefined) throw inputFailure.error;
      const code = await stream.exitCode;
      signal.throwIfAborted();
      if (code === 0) return;
      const fallback = code === undefined ? "the connection to its container was lost" : `the exit code was ${code}`;
      throw new Error(errors.trim() || fallback);
    } finally {
      signal.removeEventListener("abort", close);
      close();
    }
  };
}

async function feed(stream: ContainerStream, input: Input): Promise<void> {
  for await (const bytes of input)
    for (let at = 0; at < bytes.length; at += maxWriteBytes)
      try {
        await stream.writeStdin(bytes.subarray(at, at + maxWriteBytes));
      } catch {
        // The command has exited, and its own output says why.
        return stream.endStdin();
      }
  stream.endStdin();
}

/** No dump has it, because SQL has no zero bytes, and the rows of a custom dump are compressed. */
const endMark = Buffer.from("\0wherry: end of output\0");

/**
 * Ends a script that has succeeded. If a reader stalls when a process exits, Docker drops what is still in the pipes,
 * and reports the exit code 0. The padding is larger than those pipes, so only padding is lost.
 */
export const markEnd = String.raw`{ printf '\0wherry: end of output\0'; head -c 4194304 /dev/zero; }`;

/** Each chunk has a cost at every later step, and Docker may deliver a few kilobytes at a time. */
const minChunkBytes = 64 * 1024;

/** Joins small chunks. It does not copy a large one, because new memory costs more than all else in a transfer. */
export async function* inLargeChunks(chunks: Chunks): Chunks {
  let parts: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of chunks) {
    const isLarge = chunk.length >= minChunkBytes;
    if (!isLarge) {
      parts.push(chunk);
      length += chunk.length;
    }
    if (length >= minChunkBytes || (isLarge && length > 0)) {
      yield Buffer.concat(parts);
      [parts, length] = [[], 0];
    }
    if (isLarge) yield chunk;
  }
  if (length > 0) yield Buffer.concat(parts);
}

/** Yields what a script has printed before `markEnd`. Throws if the mark does not arrive. */
export async function* untilEndMark(output: Chunks): Chunks {
  let held: Uint8Array = new Uint8Array();
  let isMarked = false;
  for await (const chunk of inLargeChunks(output)) {
    if (isMarked) continue;
    const bytes: Buffer =
      held.length > 0 ? Buffer.concat([held, chunk]) : Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
    const markAt = bytes.indexOf(endMark);
    isMarked = markAt >= 0;
    // A zero near the end may begin a mark that the next chunk completes.
    const end = isMarked ? markAt : bytes.indexOf(0, Math.max(0, bytes.length - endMark.length));
    held = bytes.subarray(end < 0 ? bytes.length : end);
    yield bytes.subarray(0, bytes.length - held.length);
  }
  if (!isMarked) throw new Error("the end of its output was lost");
}

/** The container is its owner's, so its answers need a limit. */
export async function textOf(output: Chunks): Promise<string> {
  const decoder = new TextDecoder();
  let text = "";
  for await (const bytes of output) {
    text += decoder.decode(bytes, { stream: true });
    if (text.length > maxAnswerChars) throw new Error(`its answer is longer than ${maxAnswerChars} characters`);
  }
  return text;
}

/** Reads the output to its end, and returns only its last hundred bytes. */
export async function endOf(output: Chunks): Promise<string> {
  let end = "";
  for await (const bytes of output) end = (end + Buffer.from(bytes.subarray(-100)).toString("latin1")).slice(-100);
  return end;
}
