import { formatMegabytes } from "../../lib/byte_size.ts";
import type { Cli } from "../cli.ts";

const redrawIntervalMs = 200;

/** Passes the bytes through. On a terminal, shows the amount sent, the rate and the remaining time. */
export async function* withProgress(
  cli: Cli,
  label: string,
  totalBytes: number | undefined,
  bytes: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const { clock } = cli.env;
  const startMs = clock.monotonicMs();
  let sentBytes = 0;
  // A short stream, such as a dump that is piped to head, needs no line among its output.
  let drawnAtMs = totalBytes === undefined ? startMs + 1000 : Number.NEGATIVE_INFINITY;
  try {
    for await (const chunk of bytes) {
      yield chunk;
      sentBytes += chunk.length;
      const nowMs = clock.monotonicMs();
      if (nowMs - drawnAtMs < redrawIntervalMs) continue;
      drawnAtMs = nowMs;
      await showProgress(cli, progressText(label, sentBytes, totalBytes, nowMs - startMs));
    }
  } finally {
    await showProgress(cli, "");
  }
}

/** Replaces the progress line, on a terminal. */
export async function showProgress({ env: { terminal } }: Cli, text: string): Promise<void> {
  if (terminal.errorIsTerminal ?? terminal.outputIsTerminal) await terminal.writeError(`\r${text}\u001b[K`);
}

/** Formats progress, such as "n1: 45.0 of 120.0 MB, 11.2 MB/s, 7 s left". */
export function progressText(label: string, sentBytes: number, total: number | undefined, elapsedMs: number): string {
  if (total === undefined) return `${label}: ${formatMegabytes(sentBytes)} MB`;
  const expected = Math.max(sentBytes, total);
  const rate = elapsedMs <= 0 ? 0 : (sentBytes / elapsedMs) * 1000;
  // Omit the rate in the first second, when connection setup distorts it.
  const estimate =
    rate === 0 || elapsedMs < 1000
      ? ""
      : `, ${formatMegabytes(rate)} MB/s, ${Math.ceil((expected - sentBytes) / rate)} s left`;
  return `${label}: ${formatMegabytes(sentBytes)} of ${formatMegabytes(expected)} MB${estimate}`;
}
