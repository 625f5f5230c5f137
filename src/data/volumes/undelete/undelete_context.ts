/** The request type, output functions and polling helpers that the modules of `wherry undelete` share. */
import { sleep } from "../../../env/clock.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import type { VolumeCluster } from "../cluster.ts";
import type { Deletion } from "../trash/deletions.ts";

export interface UndeleteRequest extends Pick<Deletion, "kind" | "namespace" | "name"> {
  /** The ID of the deletion to undo. Required if the trash has several deletions with this name. */
  readonly id?: string | undefined;
  /**
   * Replace the data of an existing claim or path with the same name, and restart its pods. The replaced data is kept
   * in the trash.
   */
  readonly replace?: boolean | undefined;
  /** Continue even if data or objects are missing. A claim without its data stays Pending. */
  readonly partial?: boolean | undefined;
  /** Continue even if a workload's volumes would be from different points in time. */
  readonly allowMixed?: boolean | undefined;
  /** Re-create a deleted workload even if another workload now writes to the same storage. */
  readonly allowSecondWriter?: boolean | undefined;
  /** Undelete into a namespace even if it was re-created for different users. */
  readonly allowNewUsers?: boolean | undefined;
}

export interface UndeleteContext extends VolumeCluster {
  print(line: string): Promise<void>;
  warn(line: string): Promise<void>;
  /** Gets the lines that no longer matter when the undelete has ended (default: `warn`). */
  readonly progress?: (line: string) => Promise<void>;
}

export const reportProgress = (context: UndeleteContext, line: string): Promise<void> =>
  context.progress === undefined ? context.warn(line) : context.progress(line);

const waitLimitMs = 120_000;
const pollMs = 500;

export const undefinedIfNotFound = <T>(work: Promise<T>) => work.catch(ignoreNotFound);

/**
 * Calls `check` repeatedly. `check` returns a reason to keep waiting, or undefined when the wait is over. Resolves to
 * undefined on success, or to the last reason if the wait times out.
 */
export async function waitWhile(context: UndeleteContext, check: () => Promise<string | undefined>) {
  const { clock } = context;
  const startMs = clock.monotonicMs();
  let isReported = false;
  for (;;) {
    const reason = await check();
    const elapsedMs = clock.monotonicMs() - startMs;
    if (reason === undefined || elapsedMs >= waitLimitMs) return reason;
    if (!isReported && elapsedMs >= 2000) {
      isReported = true;
      await reportProgress(context, `waiting: ${reason}`);
    }
    await sleep(clock, pollMs);
  }
}

/** Like `waitWhile`, but throws on a timeout. */
export async function waitOrThrow(context: UndeleteContext, check: () => Promise<string | undefined>): Promise<void> {
  const reason = await waitWhile(context, check);
  if (reason !== undefined) throw new Error(`${reason}. Run this command again when that has changed`);
}
