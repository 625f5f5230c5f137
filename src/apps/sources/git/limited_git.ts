import type { Git } from "./git.ts";

/** Limits the number of concurrent git processes, across all repositories and requests on this server. */
export function withGitConcurrencyLimit(git: Git): Git {
  const withLookupSlot = semaphore(8);
  const withFetchSlot = semaphore(2);
  return {
    resolve: (...args) => withLookupSlot(() => git.resolve(...args)),
    branches: (...args) => withLookupSlot(() => git.branches(...args)),
    fetch: (remote, ref, signal, use) =>
      withFetchSlot((releaseSlot) => git.fetch(remote, ref, signal, (fetched) => use({ ...fetched, releaseSlot }))),
  };
}

function semaphore(permits: number) {
  let free = permits;
  const waiting: (() => void)[] = [];
  return async <T>(work: (release: () => void) => Promise<T>): Promise<T> => {
    if (free > 0) free--;
    else await new Promise<void>((resolve) => waiting.push(resolve));
    let isHeld = true;
    const release = () => {
      if (!isHeld) return;
      isHeld = false;
      const next = waiting.shift();
      if (next === undefined) free++;
      else next();
    };
    try {
      return await work(release);
    } finally {
      release();
    }
  };
}
