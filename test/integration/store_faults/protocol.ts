/**
 * Messages between a member process and its parent. They use the runtime's IPC channel, so network partitions do not
 * affect them, but SIGSTOP does. Both ends run the same code, so payloads are not validated.
 */
import { z } from "zod";
import type { Change } from "../../../src/sim/workloads/store/history.ts";
import type { AssignedMembership, Member, NewMember, StateHash } from "../../../src/store/cluster.ts";
import type { Alarm } from "../../../src/store/mvcc/alarms.ts";
import type { RangeRequest, RangeResponse, StoreStatus, TxnRequest, TxnResponse } from "../../../src/store/store.ts";

/** The store's own request timeout. */
export const requestTimeoutMs = 5000;

/** A bug that a test injects deliberately, to verify that the checks detect it. */
export type InjectedBug = "stale reads" | "lost events";

/** The first message to the process. */
export interface Start {
  readonly name: string;
  readonly directory: string;
  readonly address: string;
  readonly identity: {
    readonly certificatePem: string;
    readonly privateKeyPem: string;
    readonly publicKeySha256: string;
  };
  /** The slot that the cluster assigned to a joining member. Set only for its first start. */
  readonly place: AssignedMembership | undefined;
  readonly role: "data" | "witness";
  /** The bug to inject, if any. */
  readonly breaks: InjectedBug | undefined;
}

export interface Report {
  readonly status: StoreStatus;
  readonly members: readonly Member[];
  readonly alarms: readonly Alarm[];
}

/** The request and response schemas, by call name. */
export const calls = {
  range: { request: z.custom<RangeRequest>(), response: z.custom<RangeResponse>() },
  txn: { request: z.custom<TxnRequest>(), response: z.custom<TxnResponse>() },
  leaseGrant: { request: z.number(), response: z.object({ id: z.bigint(), ttlSeconds: z.number() }) },
  leaseList: { request: z.undefined(), response: z.array(z.bigint()) },
  memberAdd: { request: z.custom<NewMember>(), response: z.custom<Member>() },
  memberPromote: { request: z.bigint(), response: z.undefined() },
  moveLeader: { request: z.bigint(), response: z.undefined() },
  hashKv: { request: z.number(), response: z.custom<StateHash>() },
  report: { request: z.undefined(), response: z.custom<Report>() },
} as const;

export type Calls = typeof calls;
export type CallName = keyof Calls;
export type RequestOf<Name extends CallName> = z.infer<Calls[Name]["request"]>;
export type ResponseOf<Name extends CallName> = z.infer<Calls[Name]["response"]>;

export const toMember = z.union([
  z.object({ start: z.custom<Start>() }),
  z.object({ id: z.number(), call: z.string(), request: z.unknown() }),
]);

export const fromMember = z.discriminatedUnion("type", [
  /** The store is open, even if it has no quorum. */
  z.object({ type: z.literal("open") }),
  /** The store has a quorum, and can serve clients. */
  z.object({ type: z.literal("ready") }),
  /** The response to a successful call. */
  z.object({ type: z.literal("answer"), id: z.number(), answer: z.unknown() }),
  /** A failed call. `code` is that of a StoreError. */
  z.object({ type: z.literal("refusal"), id: z.number(), code: z.string(), message: z.string() }),
  /** Events from the member's watch, which starts at the first revision each time the process starts. */
  z.object({ type: z.literal("events"), revision: z.number(), changes: z.custom<readonly Change[]>() }),
  /** The member has been elected leader. */
  z.object({ type: z.literal("leads"), term: z.number(), memberId: z.bigint() }),
]);

export type FromMember = z.infer<typeof fromMember>;
