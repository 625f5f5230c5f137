/** Decompresses a stream in the formats that `docker load` accepts. */
import type { CommandRunner } from "../../env/command_runner.ts";
import { describeError } from "../../env/log.ts";
import { type Compression, decompressed, detectCompression } from "../../protocols/compression.ts";
import { waitForSuccess } from "../ssh.ts";

/** Leaves the formats in `except` as they are. xz and bzip2 use external commands, because Bun lacks them. */
export async function* decompress(
  commandRunner: CommandRunner,
  source: AsyncIterable<Uint8Array>,
  except: readonly Compression[] = [],
): AsyncGenerator<Uint8Array> {
  const { format, chunks } = await detectCompression(source);
  if (format === undefined || except.includes(format)) return yield* chunks;
  try {
    if (format === "gzip" || format === "zstd") return yield* decompressed(format, chunks);
    const child = commandRunner.start(format, ["-dc"], chunks);
    yield* child.output;
    await waitForSuccess(child, `run ${format}`);
  } catch (error) {
    throw new Error(`cannot decompress the ${format} archive, so nothing was changed: ${describeError(error)}`);
  }
}
