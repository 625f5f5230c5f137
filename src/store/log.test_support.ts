import type { Log } from "../env/log.ts";

/** A log that discards everything, for tests that do not check log output. */
export const silentLog: Log = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  with: () => silentLog,
};
