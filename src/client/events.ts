import { type Clock, rfc3339 } from "../env/clock.ts";
import { describeError, type Log } from "../env/log.ts";
import { eventKind } from "../kinds/core/event.ts";
import type { Event } from "../kinds/core/event_versions.ts";
import type { ObjectReference } from "../kinds/core/reference.ts";
import { isNotFound } from "../kinds/meta/status_error.ts";
import type { Client, ObjectName } from "./client.ts";

export interface EventOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly log: Log;
  /** The reporting component: "default-scheduler", "kubelet", "deployment-controller". */
  readonly component: string;
  /** The node's name, if the component is a kubelet. */
  readonly host?: string;
}

/** The object that an event is about. */
export interface EventSubject {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: {
    readonly namespace?: string | undefined;
    readonly name: string;
    readonly uid: string;
    readonly resourceVersion?: string | undefined;
  };
}

interface RecordedEvent {
  readonly name: ObjectName;
  count: number;
}

/** The size of each object's token bucket, which limits its events. Matches client-go's spam filter. */
const maxBurstEvents = 25;
/** The time to refill one token. */
const refillMs = 300_000;
const maxCacheEntries = 4096;
/**
 * If an object gets this many events with the same reason but different messages, further such events are combined into
 * one. The count is reset after `similarWindowMs` without such an event. Matches client-go.
 */
const combineThreshold = 10;
const similarWindowMs = 600_000;

/**
 * Records Kubernetes Events.
 * - `report` never throws and never blocks. An event that cannot be written is logged and dropped.
 * - A repeat (same object, type, reason and message) updates the existing event's `count` and `lastTimestamp`.
 * - If many events differ only in their message (for example, in a pod name), they are combined into
 * one event with the latest message.
 * - Each object is rate-limited to a burst of 25 events, and then one every five minutes.
 * - Events are written sequentially, in the order of the `report` calls.
 */
export class EventRecorder {
  readonly #options: EventOptions;
  readonly #recordedEvents = new Map<string, RecordedEvent>();
  readonly #similarEvents = new Map<string, { readonly messages: Set<string>; atMs: number }>();
  readonly #buckets = new Map<string, { tokens: number; atMs: number }>();
  #lastWrite: Promise<void> = Promise.resolve();
  #sequence = 0;

  constructor(options: EventOptions) {
    this.#options = options;
  }

  report(
    subject: EventSubject,
    type: "Normal" | "Warning",
    reason: string,
    message: string,
    /** The part of the object that the event is about: "spec.containers{nginx}". */
    fieldPath?: string,
    annotations?: Record<string, string>,
  ): void {
    const { metadata } = subject;
    if (!this.#takeToken(metadata.uid)) return;
    const involvedObject: ObjectReference = {
      apiVersion: subject.apiVersion,
      kind: subject.kind,
      ...(metadata.namespace ? { namespace: metadata.namespace } : {}),
      name: metadata.name,
      uid: metadata.uid,
      ...(metadata.resourceVersion ? { resourceVersion: metadata.resourceVersion } : {}),
      ...(fieldPath ? { fieldPath } : {}),
    };
    const atMs = this.#options.clock.now();
    this.#lastWrite = this.#lastWrite.then(() =>
      this.#write(involvedObject, type, reason, message, atMs, annotations).catch((error: unknown) =>
        this.#options.log.debug("cannot write an event", { reason, error: describeError(error) }),
      ),
    );
  }

  /** Resolves when all events reported so far have been written or dropped. */
  flushed(): Promise<void> {
    return this.#lastWrite;
  }

  #takeToken(uid: string): boolean {
    const now = this.#options.clock.monotonicMs();
    const bucket = this.#buckets.get(uid) ?? { tokens: maxBurstEvents, atMs: now };
    bucket.tokens = Math.min(maxBurstEvents, bucket.tokens + (now - bucket.atMs) / refillMs);
    bucket.atMs = now;
    putInLru(this.#buckets, uid, bucket);
    if (bucket.tokens < 1) return false;
    bucket.tokens--;
    return true;
  }

  /**
   * Records the message, and returns whether to combine this event with similar events. That happens if the object has
   * recently had many distinct messages for the same reason.
   */
  #shouldCombine(uid: string | undefined, type: string, reason: string, message: string, atMs: number): boolean {
    const key = JSON.stringify([uid, type, reason]);
    const previous = this.#similarEvents.get(key);
    const similar =
      previous && atMs - previous.atMs <= similarWindowMs ? previous : { messages: new Set<string>(), atMs };
    similar.atMs = atMs;
    similar.messages.add(message);
    putInLru(this.#similarEvents, key, similar);
    if (similar.messages.size < combineThreshold) return false;
    similar.messages.delete(message);
    return true;
  }

  async #write(
    involvedObject: ObjectReference,
    type: "Normal" | "Warning",
    reason: string,
    originalMessage: string,
    atMs: number,
    annotations: Record<string, string> | undefined,
  ): Promise<void> {
    const { client, component, host } = this.#options;
    const isCombined = this.#shouldCombine(involvedObject.uid, type, reason, originalMessage, atMs);
    const message = isCombined ? `(combined from similar events): ${originalMessage}` : originalMessage;
    const details = isCombined ? [] : [involvedObject.fieldPath ?? "", message];
    const key = JSON.stringify([involvedObject.uid, type, reason, annotations, ...details]);
    const recorded = this.#recordedEvents.get(key);
    if (recorded !== undefined) {
      try {
        const body = { count: recorded.count + 1, lastTimestamp: rfc3339(atMs), message };
        await client.patch(eventKind, recorded.name, "application/merge-patch+json", body);
        recorded.count++;
        putInLru(this.#recordedEvents, key, recorded);
        return;
      } catch (error) {
        // If the event has expired, create a new one.
        if (!isNotFound(error)) throw error;
      }
    }
    const namespace = involvedObject.namespace ?? "default";
    const name = `${involvedObject.name}.${this.#nameSuffix(atMs)}`;
    const event: Event = {
      metadata: { namespace, name, ...(annotations && { annotations }) },
      involvedObject,
      type,
      reason,
      message,
      count: 1,
      firstTimestamp: rfc3339(atMs),
      lastTimestamp: rfc3339(atMs),
      source: { component, ...(host ? { host } : {}) },
      reportingComponent: component,
      reportingInstance: host ?? "",
    };
    await client.create(eventKind, event);
    putInLru(this.#recordedEvents, key, { name: { namespace, name }, count: 1 });
  }

  /**
   * The suffix of an event's name: nanoseconds since the epoch in hexadecimal, as in Kubernetes. The sub-millisecond
   * digits are a counter that makes the name unique.
   */
  #nameSuffix(atMs: number): string {
    this.#sequence = (this.#sequence + 1) % 1_000_000;
    return (BigInt(Math.floor(atMs)) * 1_000_000n + BigInt(this.#sequence)).toString(16);
  }
}

/** Inserts into an LRU map, and evicts the oldest entries beyond the limit. */
function putInLru<V>(map: Map<string, V>, key: string, value: V): void {
  map.delete(key);
  map.set(key, value);
  for (const oldest of map.keys()) {
    if (map.size <= maxCacheEntries) break;
    map.delete(oldest);
  }
}
