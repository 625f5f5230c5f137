/** Builds the context for restoring a namespace or a volume. It prints messages and progress to the terminal. */
import type { RestoreContext } from "../../data/volumes/restore/context.ts";
import { describeProgress } from "../../data/volumes/restore/progress.ts";
import type { Cli } from "../cli.ts";
import { formatError } from "../errors.ts";
import { connectVolumeCluster } from "../volumes/volume_cluster.ts";

/** How often to print a progress line if the output is not a terminal. */
const lineIntervalMs = 10_000;

export async function createRestoreContext(cli: Cli): Promise<RestoreContext> {
  const { terminal, random } = cli.env;
  const write = (text: string) => terminal.writeError(text).catch(() => undefined);
  return {
    ...(await connectVolumeCluster(cli)),
    random,
    print: cli.print,
    warn: cli.warn,
    formatError,
    onInterrupt: cli.env.onInterrupt,
    progress(label) {
      let lastPrintedMs = 0;
      let isLineVisible = false;
      return {
        show(progress) {
          const line = `${label}: ${describeProgress(progress)}`;
          if (terminal.outputIsTerminal) {
            isLineVisible = true;
            void write(`\r\u001b[K${line}`);
          } else if (progress.elapsedMs - lastPrintedMs >= lineIntervalMs) {
            lastPrintedMs = progress.elapsedMs;
            void write(`${line}\n`);
          }
        },
        async clear() {
          if (!isLineVisible) return;
          isLineVisible = false;
          await write("\r\u001b[K");
        },
      };
    },
  };
}
