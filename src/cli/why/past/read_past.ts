/** Reads an app's incidents and failed requests, and for the worst periods their paths and new log lines. */

import { objectName } from "../../../apps/compose/project/names.ts";
import { releaseIncidents } from "../../../apps/model/releases/incidents.ts";
import { describeError } from "../../../env/log.ts";
import {
  dayMs,
  incidentsAround,
  incidentsOf,
  minuteMs,
  overlaps,
  type Period,
  periodOf,
  type Trouble,
  troublesOf,
  type Uptime,
  uptimeDays,
  uptimeOf,
  withReleases,
  worstFirst,
} from "../../../health/diagnosis/past.ts";
import { type LogSearch, type NewLine, readNewLines, readSlowPaths } from "../../../health/diagnosis/period_logs.ts";
import { periodSteps, type Step } from "../../../health/diagnosis/period_steps.ts";
import { isForbidden, isNotFound } from "../../../kinds/meta/status_error.ts";
import { type Incident, type IncidentList, incidentsUrl } from "../../../wherry_api/cluster/incidents.ts";
import { type AppSeries, appSeriesUrl, seriesRetentionDays } from "../../../wherry_api/metrics/app_series.ts";
import {
  type LogGap,
  type LogPage,
  logSearchParams,
  logsPath,
  type RequestGroup,
} from "../../../wherry_api/metrics/logs.ts";
import type { AppState } from "../../apps/state.ts";
import type { Cli } from "../../cli.ts";
import { readEventHistory } from "../../client/event_history.ts";

export interface ExplainedTrouble extends Trouble {
  /** The changes and findings shortly before and in the period, oldest first. */
  readonly steps: readonly Step[];
  readonly failedPaths: readonly RequestGroup[];
  readonly slowPaths: readonly RequestGroup[];
  /** The log lines that are new in the period. */
  readonly errors: readonly NewLine[];
  /** The services without an earlier log. */
  readonly uncompared: readonly string[];
  readonly logGaps: readonly LogGap[];
}

export interface Past extends Period {
  readonly uptime: Uptime | undefined;
  readonly troubles: readonly ExplainedTrouble[];
  /** The periods that are too many to explain. */
  readonly smallerTroubles: readonly Trouble[];
  /** All releases and findings that overlap the period. */
  readonly incidents: readonly Incident[];
  /** Those of the whole period, if it was asked for. */
  readonly slowPaths: readonly RequestGroup[];
  /** What could not be read, each as a clause. */
  readonly missing: readonly string[];
}

export type PastSubject = Pick<AppState, "id" | "record" | "workloads" | "releases">;

/** How many periods of trouble are explained. Each takes up to four searches of the logs. */
const maxExplained = { byDefault: 3, onRequest: 10 };
const maxNewLines = 20;
const hourMs = 60 * minuteMs;

export class PastReader {
  readonly #cli: Cli;
  readonly #state: PastSubject;
  readonly #isOneService: boolean;
  readonly #missing = new Set<string>();

  constructor(cli: Cli, state: PastSubject, isOneService: boolean) {
    this.#cli = cli;
    this.#state = state;
    this.#isOneService = isOneService;
  }

  /** Never rejects, because the diagnosis of the present must not depend on the history. */
  async read(within: Period, isAsked: boolean): Promise<Past> {
    const nowMs = this.#cli.env.clock.now();
    const { namespace } = this.#state.id;
    const [list, series] = await Promise.all([this.#readIncidents(within, nowMs), this.#readSeries(within, nowMs)]);
    const { incidents = [] } = list;
    const troubles = troublesOf(series, incidents, within, nowMs);
    const worst = worstFirst(troubles)
      .slice(0, isAsked ? maxExplained.onRequest : maxExplained.byDefault)
      .sort((a, b) => a.startMs - b.startMs);
    const { api } = await this.#cli.session();
    const events = worst[0] && (await readEventHistory(api, namespace, worst[0].startMs - hourMs).catch(() => []));
    const explained: ExplainedTrouble[] = [];
    // One at a time, because a node runs only two searches at once.
    for (const trouble of worst) {
      const steps = periodSteps(events ?? [], this.#state.workloads, incidents, trouble);
      explained.push({ ...trouble, steps, ...(await this.#readLogs(trouble, incidentsAround(incidents, trouble))) });
    }
    return {
      ...within,
      uptime: uptimeOf(list, nowMs),
      troubles: explained,
      smallerTroubles: troubles.filter((one) => !worst.includes(one)),
      incidents: incidents.filter((one) => overlaps(periodOf(one, nowMs), within)),
      slowPaths: isAsked ? await readSlowPaths(this.#search, within) : [],
      missing: [...this.#missing],
    };
  }

  /** The Compose project, and the workloads and Services if they are only a part of it or of the namespace. */
  #selection() {
    const { id, workloads } = this.#state;
    const app = id.type === "compose" ? objectName(id.name) : undefined;
    const names = workloads.flatMap(({ name, services }) => [name, ...services.map(({ metadata }) => metadata.name)]);
    return { namespace: id.namespace, app, names: app && !this.#isOneService ? undefined : [...new Set(names)] };
  }

  async #readIncidents({ startMs }: Period, nowMs: number): Promise<IncidentList> {
    const { id, record, workloads, releases } = this.#state;
    const sinceMs = Math.min(startMs - hourMs, nowMs - uptimeDays * dayMs);
    const list = await this.#get<IncidentList>("outages", incidentsUrl({ ...this.#selection(), sinceMs }));
    if (list !== undefined && list.incidents === undefined) this.#missing.add("this server records no outages");
    const objects = this.#isOneService ? [] : (record?.objects ?? []);
    const incidents = incidentsOf(withReleases(list?.incidents ?? [], releaseIncidents(id, releases)), {
      names: [id, ...workloads, ...objects].map(({ name }) => name),
      hasWholeNamespace: !this.#isOneService && id.namespace === objectName(id.name),
      isSite: workloads.some(({ ingresses, domainChecks }) => ingresses.length + domainChecks.length > 0),
    });
    return { ...list, incidents };
  }

  /** Asks for one day at a time, to get minutes. What is older than those are kept comes by the hour. */
  async #readSeries({ startMs, endMs }: Period, nowMs: number): Promise<AppSeries[]> {
    const minutesFromMs = Math.ceil((nowMs - seriesRetentionDays.minutes * dayMs) / hourMs + 1) * hourMs;
    const parts: AppSeries[] = [];
    for (let fromMs = Math.floor(startMs / minuteMs) * minuteMs; fromMs < endMs;) {
      const toMs = Math.min(endMs, fromMs < minutesFromMs ? minutesFromMs : fromMs + dayMs);
      const part = await this.#get<AppSeries>("request counts", appSeriesUrl({ ...this.#selection(), fromMs, toMs }));
      if (part === undefined) break;
      for (const node of part.silent) this.#missing.add(`the server ${node} did not report its requests`);
      parts.push(part);
      fromMs = toMs;
    }
    return parts;
  }

  readonly #search: LogSearch = (query) => {
    const { namespace, app, names: services } = this.#selection();
    return this.#get<LogPage>("logs", `${logsPath}?${logSearchParams({ namespace, app, services, ...query })}`);
  };

  async #readLogs(trouble: Trouble, incidents: readonly Incident[]) {
    const { startMs: sinceMs, endMs: untilMs, failures } = trouble;
    const failed = { stream: "requests", status: "5xx", groups: true, sinceMs, untilMs } as const;
    const requests = failures === 0 ? undefined : await this.#search(failed);
    const slowPaths = await readSlowPaths(this.#search, trouble);
    const { lines, uncompared, gaps } = await readNewLines(this.#search, trouble, incidents);
    const logGaps = [...(requests?.gaps ?? []), ...gaps];
    return { failedPaths: requests?.groups ?? [], slowPaths, errors: lines.slice(0, maxNewLines), uncompared, logGaps };
  }

  async #get<T>(subject: string, url: string): Promise<T | undefined> {
    const [path = "", parameters] = url.split("?");
    try {
      const { api } = await this.#cli.session();
      // Safe cast: the server builds these responses from the same types.
      return (await api.json({ method: "GET", path, query: [...new URLSearchParams(parameters)] })) as T;
    } catch (error) {
      const known = isForbidden(error) ? "you may not read the" : isNotFound(error) ? "this server records no" : "";
      this.#missing.add(known ? `${known} ${subject}` : `the ${subject} cannot be read (${describeError(error)})`);
      return undefined;
    }
  }
}
