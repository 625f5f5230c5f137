/**
 * A simple form of API Priority and Fairness (KEP-1040). Each priority level has its own concurrency slots ("seats")
 * and a queue for each "flow", which is usually one user's requests.
 */
import type { Clock } from "../../env/clock.ts";
import { defaultFlowSchemas, defaultPriorityLevels } from "../../kinds/flowcontrol/default_objects.ts";
import type { FlowSchema } from "../../kinds/flowcontrol/flow_schema.ts";
import type { PriorityLevelConfiguration } from "../../kinds/flowcontrol/priority_level_configuration.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { Attributes } from "../authorization.ts";
import { FairQueue, type FairQueueLimits } from "./fair_queue.ts";
import { matchesFlowSchema } from "./matching.ts";

export interface FlowControlOptions {
  readonly clock: Clock;
  /** The FlowSchemas and priority levels stored in the cluster. Built-in defaults apply if either list is empty. */
  readonly flowSchemas: () => readonly DeepReadonly<FlowSchema>[];
  readonly priorityLevels: () => readonly DeepReadonly<PriorityLevelConfiguration>[];
  /** The total number of seats for all levels. Default: 600, as in kube-apiserver. */
  readonly seats?: number;
  /** The maximum number of open streams (watches, logs, exec) per flow. */
  readonly maxStreamsPerFlow?: number;
}

/** An admitted request. */
export interface AdmissionTicket {
  /** The UIDs of the FlowSchema and its priority level, for the response headers. */
  readonly flowSchemaUid: string;
  readonly priorityLevelUid: string;
  /** Call this when the request has finished. */
  release(): void;
}

export interface PriorityLevelMetrics {
  readonly level: string;
  /** The concurrency limit. */
  readonly seats: number;
  /** The number of executing requests. */
  readonly occupiedSeats: number;
  readonly queuedCount: number;
}

interface Level {
  readonly uid: string;
  /** Undefined for an exempt level. */
  readonly queue: FairQueue | undefined;
}

interface ResolvedFlowSchema {
  readonly object: DeepReadonly<FlowSchema>;
  readonly level: Level;
}

/** The maximum time in a queue. As in Kubernetes, it is a quarter of the request timeout. */
const maxWaitMs = 15_000;

export class FlowControl {
  readonly #options: FlowControlOptions;
  readonly #queues = new Map<string, FairQueue>();
  readonly #streamCountsByFlow = new Map<string, number>();
  /** Sorted by matching precedence. */
  #schemas: readonly ResolvedFlowSchema[] | undefined;

  constructor(options: FlowControlOptions) {
    this.#options = options;
  }

  /** Call this when a FlowSchema or a priority level has changed. */
  invalidateSchemas(): void {
    this.#schemas = undefined;
  }

  /**
   * Admits a request, queuing it if necessary. Throws StatusError 429 if the flow has too many queued requests or open
   * streams.
   */
  admit(
    attributes: Attributes,
    { isStream }: { readonly isStream: boolean },
  ): AdmissionTicket | Promise<AdmissionTicket> {
    this.#schemas ??= this.#loadSchemas();
    const schema = this.#schemas.find(({ object }) => matchesFlowSchema(object, attributes));
    // The catch-all FlowSchema matches every request, unless a user has changed it. If nothing matches, admit the
    // request.
    if (schema === undefined) return { flowSchemaUid: "", priorityLevelUid: "", release: () => undefined };
    const { object, level } = schema;
    const uids = { flowSchemaUid: object.metadata?.uid ?? "", priorityLevelUid: level.uid };
    const { queue } = level;
    if (queue === undefined) return { ...uids, release: () => undefined };
    const flow = `${object.metadata?.name}/${distinguisher(object, attributes)}`;
    if (isStream) return { ...uids, release: this.#openStream(flow) };
    const toTicket = (result: string): AdmissionTicket => {
      if (result !== "admitted") throw tooManyRequestsError();
      return { ...uids, release: () => queue.release(flow) };
    };
    const result = queue.acquire(flow, maxWaitMs);
    return result instanceof Promise ? result.then(toTicket) : toTicket(result);
  }

  /** The metrics of each non-exempt level, for /metrics. */
  metrics(): readonly PriorityLevelMetrics[] {
    this.#schemas ??= this.#loadSchemas();
    return [...this.#queues].map(([level, { occupiedSeats, queuedCount, limits }]) => ({
      level,
      seats: limits.seats,
      occupiedSeats,
      queuedCount,
    }));
  }

  /**
   * Counts an open stream and returns a function that releases it. Streams are long-running, so they take no seats and
   * have a separate limit.
   */
  #openStream(flow: string): () => void {
    const openCount = this.#streamCountsByFlow.get(flow) ?? 0;
    if (openCount >= (this.#options.maxStreamsPerFlow ?? 5000)) throw tooManyRequestsError();
    this.#streamCountsByFlow.set(flow, openCount + 1);
    return () => {
      const remainingCount = (this.#streamCountsByFlow.get(flow) ?? 1) - 1;
      if (remainingCount > 0) this.#streamCountsByFlow.set(flow, remainingCount);
      else this.#streamCountsByFlow.delete(flow);
    };
  }

  #loadSchemas(): readonly ResolvedFlowSchema[] {
    const { flowSchemas, priorityLevels } = this.#options;
    const storedSchemas = flowSchemas();
    const storedLevels = priorityLevels();
    // Use the defaults until both FlowSchemas and priority levels have been stored. Otherwise a stored FlowSchema could
    // refer to a level that does not exist yet.
    const hasBothKinds = storedSchemas.length > 0 && storedLevels.length > 0;
    const levels = this.#buildLevels(hasBothKinds ? storedLevels : defaultPriorityLevels);
    return [...(hasBothKinds ? storedSchemas : defaultFlowSchemas)]
      .sort((a, b) => precedence(a) - precedence(b) || (nameOf(a) < nameOf(b) ? -1 : 1))
      .flatMap((object) => {
        const level = levels.get(object.spec?.priorityLevelConfiguration.name ?? "");
        return level === undefined ? [] : [{ object, level }];
      });
  }

  /**
   * Builds the priority levels by name. Existing queues are reused, so that queued requests survive a change of limits.
   */
  #buildLevels(objects: readonly DeepReadonly<PriorityLevelConfiguration>[]): ReadonlyMap<string, Level> {
    const shares = objects.reduce((sum, { spec }) => sum + (spec?.limited?.nominalConcurrencyShares ?? 0), 0);
    const total = this.#options.seats ?? 600;
    const levels = new Map<string, Level>();
    for (const object of objects) {
      const name = nameOf(object);
      const uid = object.metadata?.uid ?? "";
      const limits = limitsOf(object, total / Math.max(shares, 1));
      let queue = this.#queues.get(name);
      if (limits === undefined) {
        levels.set(name, { uid, queue: undefined });
        continue;
      }
      if (queue === undefined) {
        queue = new FairQueue(this.#options.clock, limits);
        this.#queues.set(name, queue);
      }
      queue.limits = limits;
      levels.set(name, { uid, queue });
    }
    for (const name of this.#queues.keys()) if (!levels.has(name)) this.#queues.delete(name);
    return levels;
  }
}

function limitsOf(
  { spec }: DeepReadonly<PriorityLevelConfiguration>,
  seatsPerShare: number,
): FairQueueLimits | undefined {
  if (spec?.type !== "Limited") return undefined;
  const { nominalConcurrencyShares = 30, limitResponse } = spec.limited ?? {};
  const { queues = 64, handSize = 8, queueLengthLimit = 50 } = limitResponse?.queuing ?? {};
  const isQueuing = limitResponse?.type === "Queue";
  return {
    seats: Math.ceil(nominalConcurrencyShares * seatsPerShare),
    maxQueuedPerFlow: isQueuing ? handSize * queueLengthLimit : 0,
    maxQueued: isQueuing ? queues * queueLengthLimit : 0,
  };
}

function distinguisher({ spec }: DeepReadonly<FlowSchema>, attributes: Attributes): string {
  const method = spec?.distinguisherMethod?.type;
  if (method === "ByUser") return attributes.identity.name;
  return method === "ByNamespace" && "namespace" in attributes ? (attributes.namespace ?? "") : "";
}

function precedence({ spec }: DeepReadonly<FlowSchema>): number {
  return spec?.matchingPrecedence ?? 1000;
}

function nameOf({ metadata }: DeepReadonly<FlowSchema | PriorityLevelConfiguration>): string {
  return metadata?.name ?? "";
}

function tooManyRequestsError(): StatusError {
  return new StatusError(429, "TooManyRequests", "too many requests, please try again later", { retryAfterSeconds: 1 });
}
