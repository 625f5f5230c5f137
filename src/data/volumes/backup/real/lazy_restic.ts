/** Imports the restic adapter on first use, to save memory and startup time in a process that takes no backups. */
import type { Restic, ResticRepository } from "../../repository/restic.ts";

export function lazyRestic(options: { readonly cacheDirectory?: string } = {}): Restic {
  const load = async () => (await import("./restic.ts")).realRestic(options);
  return {
    version: async () => (await load()).version(),
    open(repository, signal) {
      let opened: Promise<ResticRepository> | undefined;
      const open = () => {
        opened ??= load().then((restic) => restic.open(repository, signal));
        return opened;
      };
      return {
        snapshots: async (...args) => (await open()).snapshots(...args),
        restore: async (...args) => (await open()).restore(...args),
        ls: async (...args) => (await open()).ls(...args),
        async *dump(...args) {
          yield* (await open()).dump(...args);
        },
        sizeBytes: async (...args) => (await open()).sizeBytes(...args),
        init: async () => (await open()).init(),
        addQuickKey: async () => (await open()).addQuickKey?.(),
        looksUnchanged: async (...args) => (await (await open()).looksUnchanged?.(...args)) ?? false,
        unlock: async () => (await open()).unlock(),
        backUpDirectory: async (...args) => (await open()).backUpDirectory(...args),
        backUpStream: async (...args) => (await open()).backUpStream(...args),
        forget: async (...args) => (await open()).forget(...args),
        prune: async () => (await open()).prune(),
        check: async (...args) => (await open()).check(...args),
      };
    },
  };
}
