/** Decompresses an archive in the formats that `docker load` accepts. */
import { pipeline, Readable } from "node:stream";
import zlib from "node:zlib";
import type { CommandRunner } from "../../env/command_runner.ts";
import { describeError } from "../../env/log.ts";
import { waitForSuccess } from "../ssh.ts";

const magicNumbers = { gzip: "1f8b08", zstd: "28b52ffd", xz: "fd377a585a00", bzip2: "425a68" };

/**
 * Yields the decompressed bytes of a file. `read` opens the file, and is called twice. xz and bzip2 use external
 * commands, because Bun does not support them.
 */
export async function* decompress(
  commandRunner: CommandRunner,
  read: () => AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  let head = "";
  for await (const chunk of read()) {
    head = Buffer.from(chunk.subarray(0, 6)).toString("hex");
    break;
  }
  const format = Object.entries(magicNumbers).find(([, magic]) => head.startsWith(magic))?.[0];
  if (format === undefined) return yield* read();
  try {
    if (format === "gzip" || format === "zstd") {
      const decoder = format === "gzip" ? zlib.createGunzip() : zlib.createZstdDecompress();
      // The callback can ignore errors, because iterating over the decoder throws them.
      yield* pipeline(Readable.from(read(), { objectMode: false }), decoder, () => {});
      return;
    }
    const child = commandRunner.start(format, ["-dc"], read());
    yield* child.output;
    await waitForSuccess(child, `run ${format}`);
  } catch (error) {
    throw new Error(`cannot decompress the ${format} archive, so nothing was changed: ${describeError(error)}`);
  }
}
