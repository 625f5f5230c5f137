/** etcd's KV service, implemented on a store. */

import type { Decoded } from "../../../protocols/protobuf/schema.ts";
import type { ClusterStore } from "../../cluster.ts";
import type { Compare, KeyRange, KeyValue, Operation, OperationResult, RangeRequest, TxnRequest } from "../../store.ts";
import { etcdError } from "../protocol/errors.ts";
import type * as messages from "../protocol/kv_messages.ts";
import { methods } from "../protocol/services.ts";
import { type Handler, unaryHandler } from "./handlers.ts";
import { headerOf } from "./header.ts";

type RangeInput = Decoded<typeof messages.rangeRequest>;
type PutInput = Decoded<typeof messages.putRequest>;
type DeleteInput = Decoded<typeof messages.deleteRangeRequest>;

/**
 * The maximum number of comparisons in a transaction, and of operations in each branch (etcd's default). Nested
 * transactions count toward the same limit.
 */
const maxOperations = 128;

export function kvService(store: ClusterStore): Handler[] {
  return [
    unaryHandler(store, methods.range, async (request) => {
      const { revision, kvs, more, count } = await store.range(toRangeRequest(request));
      return { header: headerOf(store, revision), kvs, more, count };
    }),
    unaryHandler(store, methods.put, async (request) => {
      const { revision, results } = await store.txn({ compare: [], success: [toPutOperation(request)], failure: [] });
      return { header: headerOf(store, revision), prevKv: previousKvOf(results[0]) };
    }),
    unaryHandler(store, methods.deleteRange, async (request) => {
      const { revision, results } = await store.txn({
        compare: [],
        success: [toDeleteOperation(request)],
        failure: [],
      });
      const result = results[0];
      if (result?.type !== "deleteRange") throw new Error("A delete operation had an unexpected result type");
      return { header: headerOf(store, revision), deleted: result.deleted, prevKvs: result.previous };
    }),
    unaryHandler(store, methods.txn, async (request) => {
      const { revision, succeeded, results } = await store.txn(toTxnRequest(request, maxOperations));
      const responseBuilder = new TxnResponseBuilder(revision, results);
      const responses = results.map((result) => responseBuilder.responseFor(result));
      return { header: headerOf(store, revision), succeeded, responses };
    }),
    unaryHandler(store, methods.compact, async ({ revision }) => {
      // Revisions start at 1, so a lower revision is reported as already compacted.
      if (revision < 1) throw etcdError("compacted");
      await store.compact(revision);
      return { header: headerOf(store) };
    }),
  ];
}

/** Converts a request's key and range end to a `KeyRange`. As in etcd, an empty range end selects a single key. */
function keyRangeOf(key: Uint8Array, rangeEnd: Uint8Array): KeyRange {
  if (key.length === 0) throw etcdError("emptyKey");
  return rangeEnd.length === 0 ? { key } : { key, end: rangeEnd };
}

const sortTargets = { KEY: "key", VERSION: "version", CREATE: "create", MOD: "mod", VALUE: "value" } as const;

function toRangeRequest(request: RangeInput): RangeRequest {
  const range = keyRangeOf(request.key, request.rangeEnd);
  const { limit, revision, serializable, keysOnly, countOnly, sortOrder, sortTarget } = request;
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  const query = {
    ...range,
    revision,
    limit,
    keysOnly,
    countOnly,
    serializable,
    minModRevision,
    maxModRevision,
    minCreateRevision,
    maxCreateRevision,
  };
  if (sortOrder === "NONE" && sortTarget === "KEY") return query;
  // A sort target without an order sorts ascending.
  return {
    ...query,
    sort: { by: sortTargets[sortTarget], order: sortOrder === "DESCEND" ? "descend" : "ascend" },
  };
}

function toPutOperation({ key, value, lease, prevKv, ignoreValue, ignoreLease }: PutInput): Operation {
  if (key.length === 0) throw etcdError("emptyKey");
  if (ignoreValue && value.length > 0) throw etcdError("valueProvided");
  if (ignoreLease && lease !== 0n) throw etcdError("leaseProvided");
  return { type: "put", key, value, lease, previous: prevKv, ignoreValue, ignoreLease };
}

function toDeleteOperation({ key, rangeEnd, prevKv }: DeleteInput): Operation {
  return { type: "deleteRange", ...keyRangeOf(key, rangeEnd), previous: prevKv };
}

const compareOperators = { EQUAL: "=", GREATER: ">", LESS: "<", NOT_EQUAL: "!=" } as const;
const noBytes = new Uint8Array(0);

function toCompare(compare: Decoded<typeof messages.compare>): Compare {
  const common = { ...keyRangeOf(compare.key, compare.rangeEnd), result: compareOperators[compare.result] };
  switch (compare.target) {
    case "VERSION":
      return { ...common, target: "version", operand: compare.version ?? 0 };
    case "CREATE":
      return { ...common, target: "create", operand: compare.createRevision ?? 0 };
    case "MOD":
      return { ...common, target: "mod", operand: compare.modRevision ?? 0 };
    case "VALUE":
      return { ...common, target: "value", operand: compare.value ?? noBytes };
    case "LEASE":
      return { ...common, target: "lease", operand: compare.lease ?? 0n };
  }
}

function toTxnRequest(request: messages.TxnRequest, limit: number): TxnRequest {
  const count = Math.max(request.compare.length, request.success.length, request.failure.length);
  if (count > limit) throw etcdError("tooManyOperations");
  const convertOperation = (operation: messages.RequestOp) => toOperation(operation, limit - count);
  return {
    compare: request.compare.map(toCompare),
    success: request.success.map(convertOperation),
    failure: request.failure.map(convertOperation),
  };
}

function toOperation(operation: messages.RequestOp, limit: number): Operation {
  const { requestRange, requestPut, requestDeleteRange, requestTxn } = operation;
  if (requestRange !== undefined) return { type: "range", request: toRangeRequest(requestRange) };
  if (requestPut !== undefined) return toPutOperation(requestPut);
  if (requestDeleteRange !== undefined) return toDeleteOperation(requestDeleteRange);
  if (requestTxn !== undefined) return { type: "txn", request: toTxnRequest(requestTxn, limit) };
  // etcd returns this error for an empty operation.
  throw etcdError("keyNotFound");
}

function previousKvOf(result: OperationResult | undefined): KeyValue | undefined {
  return result?.type === "put" ? result.previous : undefined;
}

/**
 * Builds the responses for the operations in a transaction. As in etcd, each response header has only a revision, and
 * the header of a nested transaction is empty. Operations before the first write report the previous revision. The
 * first write and all later operations report the transaction's revision.
 */
class TxnResponseBuilder {
  readonly #revision: number;
  #reportedRevision: number;

  constructor(revision: number, results: readonly OperationResult[]) {
    this.#revision = revision;
    this.#reportedRevision = results.some(didModifyStore) ? revision - 1 : revision;
  }

  responseFor(result: OperationResult): messages.ResponseOpInput {
    if (didModifyStore(result) && result.type !== "txn") this.#reportedRevision = this.#revision;
    const header = { revision: this.#reportedRevision };
    switch (result.type) {
      case "range":
        return { responseRange: { header, kvs: result.kvs, more: result.more, count: result.count } };
      case "put":
        return { responsePut: { header, prevKv: result.previous } };
      case "deleteRange":
        return { responseDeleteRange: { header, deleted: result.deleted, prevKvs: result.previous } };
      case "txn": {
        const responses = result.results.map((nested) => this.responseFor(nested));
        return { responseTxn: { header: {}, succeeded: result.succeeded, responses } };
      }
    }
  }
}

function didModifyStore(result: OperationResult): boolean {
  switch (result.type) {
    case "range":
      return false;
    case "put":
      return true;
    case "deleteRange":
      return result.deleted > 0;
    case "txn":
      return result.results.some(didModifyStore);
  }
}
