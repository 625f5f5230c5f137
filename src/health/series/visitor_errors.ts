/** Finds the Services whose visitors get unusually many errors, although their checks pass. See DESIGN.md. */
import { callAll } from "../../cluster/rpc/call_all.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import type { AppSeries } from "../../wherry_api/metrics/app_series.ts";
import { type DomainCheck, isFailedCheck } from "../../wherry_api/networking/checks.ts";
import { serviceSelects } from "../diagnosis/routing.ts";
import { fromCache, readAppSeries, type SeriesSources } from "./cluster_series.ts";
import { recentMs, recentRequestsOperation } from "./operations.ts";
import { addTotals, dayMs, hourMs, minuteMs, type Row, type Totals } from "./rows.ts";

const minFailures = 10;
/** A busy site has a few failures at any time. */
const minRate = 0.001;
/** The usual rate is a median over periods that are at least this long, and have this many requests. */
const samplePeriod = { minutes: 5, requests: 50 };
/** How long the proxies may take to learn of a pod that has become ready. */
const routingDelayMs = 3000;
/** Every check waits for the slowest node, so the limit is short. */
const nodeTimeoutMs = 1000;

/** What is known about a Service for as long as it has `minFailures` recent failures. */
interface Episode {
  /** It is kept, so that an outage does not become the usual rate while it lasts. */
  readonly usualRate: number | undefined;
  readonly expiresMs: number;
  unusualSinceMs?: number | undefined;
}

export class VisitorErrors {
  readonly #sources: SeriesSources;
  /** Both are keyed by "namespace/service". */
  readonly #episodes = new Map<string, Episode>();
  /** When a failed check passed again. Until then, the time at which the outage is assumed to end. */
  readonly #recoveredMs = new Map<string, number>();

  constructor(sources: SeriesSources) {
    this.#sources = sources;
  }

  /** Sets `errors` in the checks of such Services. `checks` must be all those of `namespace`, or of the cluster. */
  async addTo(checks: DomainCheck[], nodes: readonly string[], namespace: string | undefined): Promise<DomainCheck[]> {
    if (checks.length === 0) return checks;
    const { nodeRpc, clock } = this.#sources;
    const rows: Row[][] = [];
    const limit = { timeoutMs: nodeTimeoutMs };
    for await (const outcome of callAll(nodeRpc, nodes, recentRequestsOperation, { namespace }, limit))
      if (outcome.ok) rows.push(outcome.result.rows);
    const rowsByService = Map.groupBy(rows.flat(), (row) => `${row.namespace}/${row.name}`);
    const keyOf = ({ route, service }: DomainCheck) => `${route.namespace}/${service?.name}`;
    for (const [key, { expiresMs }] of this.#episodes) if (expiresMs < clock.now()) this.#episodes.delete(key);
    for (const [key, atMs] of this.#recoveredMs) if (atMs < clock.now() - recentMs) this.#recoveredMs.delete(key);
    const errors = new Map<string, DomainCheck["errors"]>();
    for (const [key, own] of Map.groupBy(checks, keyOf)) {
      if (own.some(isFailedCheck)) this.#recoveredMs.set(key, clock.now() + minuteMs);
      else {
        if ((this.#recoveredMs.get(key) ?? 0) > clock.now()) this.#recoveredMs.set(key, clock.now());
        errors.set(key, await this.#judge(key, rowsByService.get(key) ?? []));
      }
    }
    return checks.map((check) => (errors.get(keyOf(check)) ? { ...check, errors: errors.get(keyOf(check)) } : check));
  }

  async #judge(key: string, rows: readonly Row[]): Promise<DomainCheck["errors"]> {
    const last = rows.at(-1);
    if (last === undefined || sumOf(rows).failures < minFailures) {
      this.#episodes.delete(key);
      return undefined;
    }
    // Earlier failures belong to an outage or a version that has ended.
    const startMs = Math.max(this.#recoveredMs.get(key) ?? 0, (await this.#lastStartMs(last)) + routingDelayMs);
    const counted = rows.filter(({ atMs }) => atMs >= startMs);
    const counts = sumOf(counted);
    if (counts.failures < minFailures) return undefined;
    const episode = this.#episodes.get(key) ?? (await this.#begin(last));
    this.#episodes.set(key, episode);
    const firstFailureMs = Math.min(...counted.flatMap(({ atMs, totals }) => (totals.serverErrors ? atMs : [])));
    const { usualRate, unusualSinceMs = firstFailureMs } = episode;
    episode.unusualSinceMs = isUnusual(counts, usualRate ?? 0) ? Math.max(unusualSinceMs, startMs) : undefined;
    if (episode.unusualSinceMs === undefined) return undefined;
    return { ...counts, usualRate, release: await this.#releaseBefore(last, episode.unusualSinceMs) };
  }

  async #begin({ namespace, app, name }: Row): Promise<Episode> {
    const nowMs = this.#sources.clock.now();
    const query = { namespace, app, names: [name], fromMs: nowMs - dayMs, toMs: nowMs - recentMs };
    const usualRate = usualRateOf(await readAppSeries(this.#sources, query));
    return { usualRate, expiresMs: nowMs + (usualRate === undefined ? hourMs : dayMs) };
  }

  /** When a pod of the Service, or of another service of its app, last became ready. */
  async #lastStartMs({ namespace, app, name }: Row): Promise<number> {
    const { client } = this.#sources;
    const services = await client.list(serviceKind, { ...fromCache, namespace });
    const service = services.items.find(({ metadata }) => metadata.name === name);
    const times = (await client.list(podKind, { ...fromCache, namespace })).items
      .filter(({ spec }) => spec.restartPolicy !== "Never" && spec.restartPolicy !== "OnFailure")
      .filter(
        ({ metadata: { labels } }) =>
          labels?.[composeProjectLabel] === app || (service && serviceSelects(service, labels)),
      )
      .flatMap(({ status }) => status.conditions?.filter((one) => one.type === "Ready" && one.status === "True") ?? [])
      .map(({ lastTransitionTime }) => timeMs(lastTransitionTime) ?? 0);
    return Math.max(0, ...times);
  }

  /** The newest release, if it was deployed in the hour before `atMs`. */
  async #releaseBefore({ namespace, app }: Row, atMs: number): Promise<number | undefined> {
    const release = (await this.#sources.apps.releases(namespace, app)).find(({ at }) => Date.parse(at) <= atMs);
    return release && Date.parse(release.at) > atMs - hourMs ? release.number : undefined;
  }
}

function sumOf(rows: readonly Row[]): { readonly requests: number; readonly failures: number } {
  const { requests = 0, serverErrors = 0 } = rows.reduce((sum: Totals, { totals }) => addTotals(sum, totals), {});
  return { requests, failures: serverErrors };
}

/** Whether there are `minFailures` more than at three times the usual rate, or halfway from that rate to all. */
export function isUnusual({ requests, failures }: ReturnType<typeof sumOf>, usualRate: number): boolean {
  const toleratedRate = Math.min(3 * usualRate, (1 + usualRate) / 2);
  return failures >= minFailures + toleratedRate * requests && failures >= minRate * requests;
}

/** A median, so that earlier outages do not count. Undefined if there were too few requests. */
export function usualRateOf({ requests, serverErrors }: Pick<AppSeries, "requests" | "serverErrors">) {
  const rates: number[] = [];
  let period = { minutes: 0, requests: 0, failures: 0 };
  for (const [minute, count] of requests.entries()) {
    period.minutes++;
    period.requests += count;
    period.failures += serverErrors[minute] ?? 0;
    if (period.minutes < samplePeriod.minutes || period.requests < samplePeriod.requests) continue;
    rates.push(period.failures / period.requests);
    period = { minutes: 0, requests: 0, failures: 0 };
  }
  return rates.sort((a, b) => a - b)[Math.floor((rates.length - 1) / 2)];
}
