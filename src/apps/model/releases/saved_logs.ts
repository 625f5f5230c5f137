/** The stored form of the containers' logs that a release keeps. Pure. */
import { gunzipSync, gzipSync } from "node:zlib";
import * as z from "zod/mini";

const ContainerLog = z.object({
  pod: z.string(),
  container: z.string(),
  /** False for a container that the release has stopped or replaced. */
  hasFailed: z.boolean(),
  lines: z.array(z.string()),
});
export type ContainerLog = z.infer<typeof ContainerLog>;

export const maxLogLines = 200;
export const maxContainerLogs = 50;
const maxStoredBytes = 100_000;
const maxExpandedBytes = 2_000_000;

/** Returns base64. A container's later entry wins. If the logs do not fit, each loses its oldest lines. */
export function packLogs(logs: readonly ContainerLog[], freeBytes: number): string | undefined {
  const kept = [...new Map(logs.map((one) => [`${one.pod}/${one.container}`, one])).values()]
    .toSorted((a, b) => Number(a.hasFailed) - Number(b.hasFailed))
    .slice(-maxContainerLogs);
  for (let count = maxLogLines; count > 0 && kept.length > 0; count >>= 1) {
    const json = Buffer.from(JSON.stringify(kept.map((one) => ({ ...one, lines: one.lines.slice(-count) }))));
    const packed = json.length <= maxExpandedBytes && gzipSync(json);
    if (packed && packed.length <= Math.min(freeBytes, maxStoredBytes)) return packed.toString("base64");
  }
  return undefined;
}

/** Returns no logs if they are missing or damaged. */
export function unpackLogs(packed: Uint8Array): ContainerLog[] {
  try {
    const json = gunzipSync(packed, { maxOutputLength: maxExpandedBytes });
    return z.array(ContainerLog).parse(JSON.parse(json.toString()));
  } catch {
    return [];
  }
}
