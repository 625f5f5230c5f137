/** Remembers how a route's paths have answered, to tell failures that visitors suffer from those that are normal. */
import type { Client, ClientRequest } from "./interfaces.ts";
import { headerValue } from "./routing/route_conditions.ts";

/** The counts of a path's successful responses. */
interface PathRecord {
  fast: number;
  slow: number;
}

/** For how long failures have gone on that may be harmless. */
interface Streak {
  readonly lastMs: number;
  readonly lengthMs: number;
}

interface Ending {
  /** 0 if the client left before the response. */
  readonly status: number;
  readonly durationMs: number;
  readonly nowMs: number;
  /** Whether Wherry's last check of the app got no response. */
  readonly isAppDown: boolean;
}

export interface Outcome {
  readonly status: number;
  /** Set if the request failed only because it asked for something that is no page. */
  readonly isScan?: boolean;
}

/** A visitor who gives up after this long has had a failure, long before the proxy's own timeout. */
const patienceMs = 10_000;
/** Older responses count less above this number, so that a path can change its habit. */
const maxResponses = 1000;
const maxPaths = 500;
const maxVisitors = 50;
const maxScannedPaths = 200;
const maxPathLength = 150;
/** A visitor who breaks more paths that have never worked is a scanner, except on a path that they keep asking for. */
const maxBrokenPaths = 3;
const minRepeats = 10;
const visitMs = 5 * 60_000;
/** Failures that go on for longer are an outage. A longer pause counts as `maxPauseMs`, so a scanner may come back. */
const maxExcusedMs = 150_000;
const maxPauseMs = 30_000;
const fileExtension = /\.[a-z]\w*$/i;
const ids = /\/(?:\d+|[\da-f-]{16,})(?=\/|$)/g;
/** Such as /orders/ORD-B1. These paths share their history, but a scanner may try several of them. */
const prefixedIds = /(?<! )\/(?=[\w-]*\d)[\w-]+(?=\/|$)/g;

/** Sets the key as the most recent one, and drops the least recent. */
function remember<T>(map: Map<string, T>, key: string, value: T, maxSize: number): T {
  map.delete(key);
  map.set(key, value);
  if (map.size > maxSize) map.delete(map.keys().next().value ?? "");
  return value;
}

/** Adds a failure to the key's streak, and returns whether the streak is still too short for an outage. */
function isExcused(streaks: Map<string, Streak>, key: string, nowMs: number): boolean {
  const last = streaks.get(key);
  const lengthMs =
    last && nowMs - last.lastMs < visitMs ? last.lengthMs + Math.min(nowMs - last.lastMs, maxPauseMs) : 0;
  return remember(streaks, key, { lastMs: nowMs, lengthMs }, maxVisitors).lengthMs < maxExcusedMs;
}

export class PathHistory {
  readonly #paths = new Map<string, PathRecord>();
  /** Each visitor's failures on paths that have never worked. */
  readonly #visitors = new Map<string, { readonly lastMs: number; readonly failures: Map<string, number> }>();
  /** By visitor. */
  readonly #scans = new Map<string, Streak>();
  /** By path, for those that have never answered. Each is a new long poll, or has hung since the proxy started. */
  readonly #abandoned = new Map<string, Streak>();

  judge(
    client: Pick<Client, "address">,
    { method, target, headers }: Pick<ClientRequest, "method" | "target" | "headers">,
    { status, durationMs, nowMs, isAppDown }: Ending,
  ): Outcome {
    const isSlow = durationMs >= patienceMs;
    const hasSucceeded = status >= 200 && status < 400;
    if (!hasSucceeded && status !== 500 && !(status === 0 && isSlow)) return { status };
    const end = target.indexOf("?");
    const key = `${method} ${target.slice(0, Math.min(end < 0 ? target.length : end, maxPathLength)).replace(ids, "/#")}`;
    const pattern = key.replace(prefixedIds, "/#");
    const path = this.#paths.get(pattern) ?? { fast: 0, slow: 0 };
    const responses = path.fast + path.slow;
    // A scanner's paths must not displace those that have worked.
    if (hasSucceeded || responses > 0) remember(this.#paths, pattern, path, maxPaths);
    if (hasSucceeded) {
      if (responses >= maxResponses) Object.assign(path, { fast: path.fast / 2, slow: path.slow / 2 });
      path[isSlow ? "slow" : "fast"]++;
      return { status };
    }
    // Behind a proxy that is not trusted, only the header tells the visitors apart.
    const visitor = `${client.address()} ${headerValue(headers, "x-forwarded-for")?.slice(0, 100)}`;
    if (status === 500) return { status, isScan: responses === 0 && this.#isScan(visitor, key, nowMs) };
    // A long poll answers at once if it has news, so it need not be slow every time.
    if (responses > 0) return { status: path.slow * 10 >= responses ? status : 504 };
    return { status: isExcused(this.#abandoned, pattern, nowMs) && !isAppDown ? status : 504 };
  }

  #isScan(visitor: string, key: string, nowMs: number): boolean {
    const known = this.#visitors.get(visitor);
    const failures = known && nowMs - known.lastMs < visitMs ? known.failures : new Map<string, number>();
    remember(this.#visitors, visitor, { lastMs: nowMs, failures }, maxVisitors);
    const count = remember(failures, key, (failures.get(key) ?? 0) + 1, maxScannedPaths);
    if (failures.size <= maxBrokenPaths || count >= minRepeats) return false;
    // An API's only client also asks for ever-new paths, but they name no files.
    return fileExtension.test(key) || isExcused(this.#scans, visitor, nowMs);
  }
}
