/** Converts between the store's requests and responses and etcd's messages. */

import type { Decoded, Encodable } from "../../../protocols/protobuf/schema.ts";
import type {
  Compare,
  KeyValue,
  Operation,
  OperationResult,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
  WatchEvent,
} from "../../store.ts";
import type * as kv from "../protocol/kv_messages.ts";

export function rangeMessage(request: RangeRequest): Encodable<typeof kv.rangeRequest> {
  const { sort } = request;
  return {
    key: request.key,
    rangeEnd: request.end,
    limit: request.limit,
    revision: request.revision,
    sortOrder: sort && sortOrders[sort.order],
    sortTarget: sort && sortTargets[sort.by],
    serializable: request.serializable,
    keysOnly: request.keysOnly,
    countOnly: request.countOnly,
    minModRevision: request.minModRevision,
    maxModRevision: request.maxModRevision,
    minCreateRevision: request.minCreateRevision,
    maxCreateRevision: request.maxCreateRevision,
  };
}

const sortOrders = { ascend: "ASCEND", descend: "DESCEND" } as const;
const sortTargets = { key: "KEY", version: "VERSION", create: "CREATE", mod: "MOD", value: "VALUE" } as const;
const compareResults = { "=": "EQUAL", "!=": "NOT_EQUAL", "<": "LESS", ">": "GREATER" } as const;

function compareMessage(compare: Compare): Encodable<typeof kv.compare> {
  const common = { key: compare.key, rangeEnd: compare.end, result: compareResults[compare.result] };
  switch (compare.target) {
    case "version":
      return { ...common, target: "VERSION", version: compare.operand };
    case "create":
      return { ...common, target: "CREATE", createRevision: compare.operand };
    case "mod":
      return { ...common, target: "MOD", modRevision: compare.operand };
    case "value":
      return { ...common, target: "VALUE", value: compare.operand };
    case "lease":
      return { ...common, target: "LEASE", lease: compare.operand };
  }
}

function operationMessage(operation: Operation): kv.RequestOpInput {
  switch (operation.type) {
    case "range":
      return { requestRange: rangeMessage(operation.request) };
    case "put": {
      const { key, value, lease, previous, ignoreValue, ignoreLease } = operation;
      return { requestPut: { key, value, lease, prevKv: previous, ignoreValue, ignoreLease } };
    }
    case "deleteRange":
      return { requestDeleteRange: { key: operation.key, rangeEnd: operation.end, prevKv: operation.previous } };
    case "txn":
      return { requestTxn: txnMessage(operation.request) };
  }
}

/**
 * Converts a transaction to etcd's message. The message has no field for `request.term` (the required leader term), so
 * the caller must enforce it.
 */
export function txnMessage(request: TxnRequest): kv.TxnRequestInput {
  return {
    compare: request.compare.map(compareMessage),
    success: request.success.map(operationMessage),
    failure: request.failure.map(operationMessage),
  };
}

export function rangeResult(response: Decoded<typeof kv.rangeResponse>): RangeResponse {
  const { header, kvs, count, more } = response;
  return { revision: header?.revision ?? 0, kvs, count, more };
}

/**
 * Converts etcd's transaction response. `revision` comes from the outermost transaction, because etcd does not report
 * one for nested transactions.
 */
export function txnResult(response: kv.TxnResponse, revision: number): TxnResponse {
  const results = response.responses.map((result): OperationResult => {
    const { responseRange, responsePut, responseDeleteRange, responseTxn } = result;
    if (responseRange !== undefined) return { type: "range", ...rangeResult(responseRange) };
    if (responsePut !== undefined)
      return responsePut.prevKv === undefined ? { type: "put" } : { type: "put", previous: responsePut.prevKv };
    if (responseDeleteRange !== undefined)
      return { type: "deleteRange", deleted: responseDeleteRange.deleted, previous: responseDeleteRange.prevKvs };
    if (responseTxn !== undefined) return { type: "txn", ...txnResult(responseTxn, revision) };
    throw new Error("etcd's transaction response contains an unknown operation type");
  });
  return { revision, succeeded: response.succeeded, results };
}

/** Converts etcd's watch event. Returns undefined for an event without a key, which etcd never sends. */
export function watchEvent(event: Decoded<typeof kv.event>): WatchEvent | undefined {
  if (event.kv === undefined) return undefined;
  const kv: KeyValue = event.kv;
  const type = event.type === "PUT" ? "put" : "delete";
  return event.prevKv === undefined ? { type, kv } : { type, kv, previous: event.prevKv };
}
