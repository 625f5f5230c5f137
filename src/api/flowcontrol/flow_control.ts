/** A simple form of API Priority and Fairness (KEP-1040): each priority level has dedicated seats and fair queues. */
import type { Clock } from "../../env/clock.ts";
import { defaultFlowSchemas, defaultPriorityLevels } from "../../kinds/flowcontrol/default_objects.ts";
import type { FlowSchema } from "../../kinds/flowcontrol/flow_schema.ts";
import type { PriorityLevelConfiguration } from "../../kinds/flowcontrol/priority_level_configuration.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { Attributes } from "../authorization.ts";
import { FairQueue, type FairQueueLimits } from "./fair_queue.ts";
import { matches } from "./matching.ts";

export interface FlowControlOptions {
  readonly clock: Clock;
  /** As they are in the cluster; while there are none, the default ones count. */
  readonly flowSchemas: () => readonly DeepReadonly<FlowSchema>[];
  readonly priorityLevels: () => readonly DeepReadonly<PriorityLevelConfiguration>[];
  /** For all levels together. Default 600, as kube-apiserver has it. */
  readonly seats?: number;
  /** Streams that one flow may hold open: watches, logs, exec. */
  readonly streamsPerFlow?: number;
}

/** A request that was let in. */
export interface Admitted {
  /** uids of the FlowSchema and its level, which clients are told. */
  readonly flowSchema: string;
  readonly priorityLevel: string;
  /** The request is over. */
  leave(): void;
}

export interface PriorityLevelMetrics {
  readonly level: string;
  /** Requests that may be served at the same time. */
  readonly seats: number;
  /** Requests that are. */
  readonly seated: number;
  readonly waiting: number;
}

interface Level {
  readonly uid: string;
  /** Absent: exempt. */
  readonly queue: FairQueue | undefined;
}

interface Schema {
  readonly object: DeepReadonly<FlowSchema>;
  readonly level: Level;
}

/** A quarter of a request's time, as in Kubernetes. */
const waitMs = 15_000;

export class FlowControl {
  readonly #options: FlowControlOptions;
  readonly #queues = new Map<string, FairQueue>();
  readonly #streams = new Map<string, number>();
  /** In the order in which they are asked. */
  #schemas: readonly Schema[] | undefined;

  constructor(options: FlowControlOptions) {
    this.#options = options;
  }

  /** FlowSchemas or levels are others than before. */
  changed(): void {
    this.#schemas = undefined;
  }

  /** Throws, or rejects with, StatusError 429 when too many requests of the same flow wait already. */
  admit(attributes: Attributes, isStream: boolean): Admitted | Promise<Admitted> {
    this.#schemas ??= this.#read();
    const schema = this.#schemas.find(({ object }) => matches(object, attributes));
    // Only where somebody has changed the last of the default schemas.
    if (schema === undefined) return { flowSchema: "", priorityLevel: "", leave: () => undefined };
    const { object, level } = schema;
    const told = { flowSchema: object.metadata?.uid ?? "", priorityLevel: level.uid };
    const { queue } = level;
    if (queue === undefined) return { ...told, leave: () => undefined };
    const flow = `${object.metadata?.name}/${distinguisher(object, attributes)}`;
    if (isStream) return { ...told, leave: this.#openStream(flow) };
    const admitted = (result: string): Admitted => {
      if (result !== "entered") throw tooMany();
      return { ...told, leave: () => queue.leave(flow) };
    };
    const result = queue.enter(flow, waitMs);
    return result instanceof Promise ? result.then(admitted) : admitted(result);
  }

  /** Of each level that is not exempt, for /metrics. */
  metrics(): readonly PriorityLevelMetrics[] {
    this.#schemas ??= this.#read();
    return [...this.#queues].map(([level, { seated, waiting, limits }]) => ({
      level,
      seats: limits.seats,
      seated,
      waiting,
    }));
  }

  /** Streams last: they take no seats, and are counted by themselves. */
  #openStream(flow: string): () => void {
    const open = this.#streams.get(flow) ?? 0;
    if (open >= (this.#options.streamsPerFlow ?? 5000)) throw tooMany();
    this.#streams.set(flow, open + 1);
    return () => {
      const left = (this.#streams.get(flow) ?? 1) - 1;
      if (left > 0) this.#streams.set(flow, left);
      else this.#streams.delete(flow);
    };
  }

  #read(): readonly Schema[] {
    const { flowSchemas, priorityLevels } = this.#options;
    const [inStore, levelsInStore] = [flowSchemas(), priorityLevels()];
    // Both or neither: a schema may name a level that is not there yet.
    const complete = inStore.length > 0 && levelsInStore.length > 0;
    const levels = this.#levels(complete ? levelsInStore : defaultPriorityLevels);
    return [...(complete ? inStore : defaultFlowSchemas)]
      .sort((a, b) => precedence(a) - precedence(b) || (nameOf(a) < nameOf(b) ? -1 : 1))
      .flatMap((object) => {
        const level = levels.get(object.spec?.priorityLevelConfiguration.name ?? "");
        return level === undefined ? [] : [{ object, level }];
      });
  }

  /** A queue keeps who is in it when its limits change. */
  #levels(objects: readonly DeepReadonly<PriorityLevelConfiguration>[]): ReadonlyMap<string, Level> {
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
  const waits = limitResponse?.type === "Queue";
  return {
    seats: Math.ceil(nominalConcurrencyShares * seatsPerShare),
    waitingPerFlow: waits ? handSize * queueLengthLimit : 0,
    waiting: waits ? queues * queueLengthLimit : 0,
  };
}

function distinguisher({ spec }: DeepReadonly<FlowSchema>, attributes: Attributes): string {
  const by = spec?.distinguisherMethod?.type;
  if (by === "ByUser") return attributes.identity.name;
  return by === "ByNamespace" && "namespace" in attributes ? (attributes.namespace ?? "") : "";
}

function precedence({ spec }: DeepReadonly<FlowSchema>): number {
  return spec?.matchingPrecedence ?? 1000;
}

function nameOf({ metadata }: DeepReadonly<FlowSchema | PriorityLevelConfiguration>): string {
  return metadata?.name ?? "";
}

function tooMany(): StatusError {
  return new StatusError(429, "TooManyRequests", "too many requests, please try again later", { retryAfterSeconds: 1 });
}
