/** Finds the Services whose visitors get unusually many errors, although their checks pass. See DESIGN.md. */
import { callAll } from "../../cluster/rpc/call_all.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import type { AppSeries } from "../../wherry_api/metrics/app_series.ts";
import { type DomainCheck, isFailedCheck } from "../../wherry_api/networking/checks.ts";
import { releaseLeadMs } from "../diagnosis/past.ts";
import { containerStatusesOf, endsByDesign, wasInterrupted } from "../diagnosis/pod_view.ts";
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

interface Counts {
  readonly requests: number;
  readonly failures: number;
}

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
    // Earlier failures belong to an outage that has ended.
    const recoveredMs = this.#recoveredMs.get(key) ?? 0;
    const startMs = Math.max(recoveredMs, (await this.#lastStartMs(last)) + routingDelayMs);
    const since = (fromMs: number) => rows.filter(({ atMs }) => atMs >= fromMs);
    const counted = since(goOn(sumOf(since(recoveredMs)), sumOf(since(startMs))) ? recoveredMs : startMs);
    const counts = sumOf(counted);
    if (counts.failures < minFailures) return undefined;
    const episode = this.#episodes.get(key) ?? (await this.#begin(last, counts));
    this.#episodes.set(key, episode);
    const firstFailureMs = Math.min(...counted.flatMap(({ atMs, totals }) => (totals.serverErrors ? atMs : [])));
    const { usualRate, unusualSinceMs = firstFailureMs } = episode;
    episode.unusualSinceMs = isUnusual(counts, usualRate ?? 0) ? Math.max(unusualSinceMs, startMs) : undefined;
    if (episode.unusualSinceMs === undefined) return undefined;
    // An outage may begin like a scan, so the report has every failure, as the request log does.
    const excused = counted.reduce((sum, { totals }) => sum + (totals.scanErrors ?? 0), 0);
    const all = { requests: counts.requests + excused, failures: counts.failures + excused };
    return { ...all, usualRate, release: await this.#releaseBefore(last, episode.unusualSinceMs) };
  }

  async #begin({ namespace, app, name }: Row, { requests, failures }: Counts): Promise<Episode> {
    const nowMs = this.#sources.clock.now();
    const query = { namespace, app, names: [name], fromMs: nowMs - dayMs, toMs: nowMs - recentMs };
    const usualRate = usualRateOf(await readAppSeries(this.#sources, query), failures / requests);
    return { usualRate, expiresMs: nowMs + (usualRate === undefined ? hourMs : dayMs) };
  }

  /** When a pod last became ready whose start may have ended the failures: one of the Service's, or of its app's. */
  async #lastStartMs({ namespace, app, name }: Row): Promise<number> {
    const { client } = this.#sources;
    // A worker has no port, and answers no request.
    const services = (await client.list(serviceKind, { ...fromCache, namespace })).items.filter(
      ({ metadata, spec }) =>
        metadata.name === name || (metadata.labels?.[composeProjectLabel] === app && spec.ports?.length),
    );
    const times = (await client.list(podKind, { ...fromCache, namespace })).items
      .filter(({ spec }) => spec.restartPolicy !== "Never" && spec.restartPolicy !== "OnFailure")
      .filter(({ metadata }) => services.some((service) => serviceSelects(service, metadata.labels)))
      .filter((pod) => !containerStatusesOf(pod).some((one) => endsByDesign(pod, one) && !wasInterrupted(pod, one)))
      .flatMap(({ status }) => status.conditions?.filter((one) => one.type === "Ready" && one.status === "True") ?? [])
      .map(({ lastTransitionTime }) => timeMs(lastTransitionTime) ?? 0);
    return Math.max(0, ...times);
  }

  /** The newest release, if it replaced another shortly before `atMs`. */
  async #releaseBefore({ namespace, app }: Row, atMs: number): Promise<number | undefined> {
    const releases = await this.#sources.apps.releases(namespace, app);
    const [release, replaced] = releases.filter(({ at }) => Date.parse(at) <= atMs);
    return release && replaced && Date.parse(release.at) > atMs - releaseLeadMs ? release.number : undefined;
  }
}

/**
 * Whether the failures go on after a start, although too few have followed it to be judged alone. The first few are no
 * evidence, because an app finds its old connections broken.
 */
const goOn = (all: Counts, after: Counts) =>
  after.failures >= 3 &&
  after.failures < minFailures &&
  after.failures / after.requests >= all.failures / all.requests / 4;

function sumOf(rows: readonly Row[]): Counts {
  const { requests = 0, serverErrors = 0 } = rows.reduce((sum: Totals, { totals }) => addTotals(sum, totals), {});
  return { requests, failures: serverErrors };
}

/** Whether there are `minFailures` more than at three times the usual rate, or halfway from that rate to all. */
export function isUnusual({ requests, failures }: Counts, usualRate: number): boolean {
  const toleratedRate = Math.min(3 * usualRate, (1 + usualRate) / 2);
  return failures >= minFailures + toleratedRate * requests && failures >= minRate * requests;
}

/**
 * A median, so that earlier outages do not count. Nor do the last periods that are like `presentRate`, because a server
 * that has restarted finds the present outage there. If no others exist, they count after an hour. Undefined if there
 * were too few requests.
 */
export function usualRateOf(
  { requests, serverErrors }: Pick<AppSeries, "requests" | "serverErrors">,
  presentRate = Number.POSITIVE_INFINITY,
) {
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
  const before = rates.slice(0, rates.findLastIndex((rate) => rate < presentRate / 2) + 1);
  const isOld = requests.length - requests.findIndex(Boolean) >= 55;
  const usual = before.length === 0 && isOld ? rates : before;
  return usual.sort((a, b) => a - b)[Math.floor((usual.length - 1) / 2)];
}
