import type { Store } from "../store/store.ts";

/**
 * Calls `work` once for each Raft term in which this server is the leader. The calls never overlap. Resolves when
 * `signal` is aborted and the last call has finished.
 *
 * `work` receives its own signal, which is aborted when the term ends or `signal` is aborted. `work` must return once
 * its signal is aborted, and must never throw.
 */
export async function runWhileLeader(
  store: Pick<Store, "onLeadership">,
  signal: AbortSignal,
  work: (term: number, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  let currentTerm: number | undefined;
  let workAbort: AbortController | undefined;
  let wake = () => {};
  const interrupt = () => {
    workAbort?.abort();
    wake();
  };
  const unsubscribe = store.onLeadership((term) => {
    if (term === currentTerm) return;
    currentTerm = term;
    interrupt();
  });
  signal.addEventListener("abort", interrupt, { once: true });
  try {
    while (!signal.aborted) {
      const term = currentTerm;
      if (term === undefined) {
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
        continue;
      }
      workAbort = new AbortController();
      await work(term, workAbort.signal);
      workAbort = undefined;
      // If the work returned early, do not run it again in the same term.
      while (currentTerm === term && !signal.aborted)
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
    }
  } finally {
    unsubscribe();
    signal.removeEventListener("abort", interrupt);
  }
}
