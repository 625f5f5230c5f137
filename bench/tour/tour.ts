/** The operations of the tour, and one pass through them on a new server. */
import { describeError } from "../../src/env/log.ts";
import { withWherryNode } from "../whole_node/nodes.ts";
import { deployApps } from "./apps.ts";
import { backups, fork } from "./backups.ts";
import { changes } from "./changes.ts";
import { dumps } from "./dumps.ts";
import { measure, type Operation } from "./operation.ts";
import { pages } from "./pages.ts";
import { reads } from "./reads.ts";
import { type Sizes, TourServer } from "./server.ts";
import { smallFiles } from "./small_files.ts";
import { type CaseResult, cellsOf, type Outcome } from "./table.ts";

/**
 * Chromium aborts its requests when a container starts or stops, so the pages come before the changes. The backups
 * come before the operations that add apps.
 */
export const operations: readonly Operation[] = [
  ...reads,
  ...pages,
  ...backups,
  ...dumps,
  ...changes,
  ...smallFiles,
  fork,
];

export interface CaseOptions {
  readonly sizes: Sizes;
  readonly operations: readonly Operation[];
  readonly runs: number;
  /** The path of Docker Compose. */
  readonly compose: string;
}

/** Rejects at a signal, so that the server is removed before the process ends. */
function interruption(cleanup: AsyncDisposableStack): Promise<never> {
  return new Promise((_, reject) => {
    for (const signal of ["SIGINT", "SIGTERM"]) {
      const interrupt = () => reject(new Error(`the tour was interrupted by ${signal}`));
      process.once(signal, interrupt);
      cleanup.defer(() => void process.off(signal, interrupt));
    }
  });
}

/** A failed operation does not end the pass. Progress goes to standard error. */
export async function runCase({ sizes, operations, runs, compose }: CaseOptions): Promise<CaseResult> {
  const outcomes: Record<string, Outcome> = {};
  const startedMs = performance.now();
  const report = (text: string) =>
    console.error(`${sizes.apps} apps, after ${((performance.now() - startedMs) / 1000).toFixed(0)} s: ${text}`);
  async function visit(server: TourServer): Promise<void> {
    await deployApps(server);
    for (const operation of operations) {
      const outcome = await measure(server, operation, runs).catch((error) => ({ error: describeError(error) }));
      if (server.cleanup.disposed) return;
      outcomes[operation.name] = outcome;
      const [seconds, floor, ratio] = cellsOf(outcome);
      const result = "error" in outcome ? `failed: ${outcome.error}` : `${seconds} s, floor ${floor} s, ratio ${ratio}`;
      report(`${operation.name} ${result}`);
    }
  }
  await withWherryNode(false, async ({ title, host }) => {
    const server = new TourServer(host, sizes, compose);
    await using _ = server.cleanup;
    report(`deploying the apps with ${title}, in ${host.directory}`);
    await Promise.race([visit(server), interruption(server.cleanup)]);
  });
  return { sizes, outcomes };
}
