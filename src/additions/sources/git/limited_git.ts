import type { Git } from "./git.ts";

/** Limits how many git processes a server runs at a time, however many sources and requests there are. */
export function limitedGit(git: Git): Git {
  const [lookups, fetches] = [semaphore(8), semaphore(2)];
  return {
    resolve: (...args) => lookups(() => git.resolve(...args)),
    fetch: (...args) => fetches(() => git.fetch(...args)),
  };
}

function semaphore(permits: number) {
  let free = permits;
  const waiting: (() => void)[] = [];
  return async <T>(work: () => Promise<T>): Promise<T> => {
    if (free > 0) free--;
    else await new Promise<void>((resolve) => waiting.push(resolve));
    try {
      return await work();
    } finally {
      const next = waiting.shift();
      if (next === undefined) free++;
      else next();
    }
  };
}
