import { compareBytes, keyText } from "../bytes.ts";
import {
  type Compare,
  type Operation,
  type OperationResult,
  StoreError,
  type TxnRequest,
  type TxnResponse,
} from "../store.ts";
import { type Mvcc, type Span, spanContains, spanOf, type Version } from "./mvcc.ts";

/** The lease operations that a transaction needs. */
export interface TxnLeases {
  has(id: bigint): boolean;
  /** Moves a key from one lease to another. 0n means no lease. */
  moveKey(key: string, from: bigint, to: bigint): void;
}

/** The maximum total of comparisons and operations, including nested ones. etcd's default is 128 per branch. */
const maxOperations = 2048;

/**
 * Throws DuplicateKey or InvalidArgument if a transaction is invalid regardless of the store's contents. Called before
 * proposing, so that the log contains only well-formed transactions.
 */
export function checkTxn(request: TxnRequest): void {
  let count = 0;
  const visit = (txn: TxnRequest) => {
    count += txn.compare.length;
    for (const compare of txn.compare) checkCompare(compare);
    for (const branch of [txn.success, txn.failure]) {
      count += branch.length;
      if (count > maxOperations)
        throw new StoreError(
          "InvalidArgument",
          `A transaction may have ${maxOperations} comparisons and operations in all, nested ones included; this one has more`,
        );
      for (const operation of branch) {
        if (operation.type === "txn") visit(operation.request);
        else checkOperation(operation);
      }
    }
  };
  visit(request);
  for (const branch of [request.success, request.failure]) checkNoDuplicateKeys(branch);
}

function checkCompare(compare: Compare): void {
  checkKey(compare.key);
  if (compare.target !== "value" && compare.target !== "lease" && !(compare.operand >= 0))
    throw new StoreError("InvalidArgument", `Cannot compare ${compare.target} with ${compare.operand}`);
}

function checkKey(key: Uint8Array): void {
  if (key.length === 0)
    throw new StoreError("InvalidArgument", "A key must not be empty (every key is the range from [0] to [0])");
}

function checkOperation(operation: Exclude<Operation, { type: "txn" }>): void {
  if (operation.type === "range") {
    checkKey(operation.request.key);
    return;
  }
  checkKey(operation.key);
  if (operation.type !== "put") return;
  if (operation.ignoreValue && operation.value.length > 0)
    throw new StoreError("InvalidArgument", "A put that keeps the current value must not specify a value");
  if (operation.ignoreLease && (operation.lease ?? 0n) !== 0n)
    throw new StoreError("InvalidArgument", "A put that keeps the current lease must not specify a lease");
}

interface ChangedKeys {
  readonly puts: Set<string>;
  readonly deletes: Span[];
}

/**
 * Throws DuplicateKey if a branch could put a key twice, or both put and delete it. The success and failure branches of
 * a nested transaction may change the same keys, because only one of them runs.
 *
 * The order of the checks follows etcd: collect the branch's own deletions, check its nested transactions, and then
 * check its own puts. Because of this order, one conflict goes undetected, as in etcd: a nested transaction puts a key,
 * and a later nested transaction deletes it. Unlike etcd, this function also checks delete ranges that have no upper
 * bound.
 */
function checkNoDuplicateKeys(operations: readonly Operation[]): ChangedKeys {
  const deletes = operations.flatMap((operation) => (operation.type === "deleteRange" ? [spanOf(operation)] : []));
  const puts = new Set<string>();
  const duplicateKeyError = (name: string) =>
    new StoreError("DuplicateKey", `The key "${name}" is changed more than once in a transaction`);
  const isDeleted = (name: string) => deletes.some((span) => spanContains(span, name));
  for (const operation of operations) {
    if (operation.type !== "txn") continue;
    const branches = [checkNoDuplicateKeys(operation.request.success), checkNoDuplicateKeys(operation.request.failure)];
    for (const branch of branches)
      for (const name of branch.puts) if (puts.has(name) || isDeleted(name)) throw duplicateKeyError(name);
    for (const branch of branches) {
      for (const name of branch.puts) puts.add(name);
      deletes.push(...branch.deletes);
    }
  }
  for (const operation of operations) {
    if (operation.type !== "put") continue;
    const name = keyText(operation.key);
    if (puts.has(name) || isDeleted(name)) throw duplicateKeyError(name);
    puts.add(name);
  }
  return { puts, deletes };
}

/** Whether no branch of the transaction writes. A read-only transaction needs no log entry. */
export function isReadOnly(request: TxnRequest): boolean {
  return [request.success, request.failure].every((branch) =>
    branch.every(
      (operation) => operation.type === "range" || (operation.type === "txn" && isReadOnly(operation.request)),
    ),
  );
}

/** Whether any branch, including nested ones, contains a put. */
export function hasPut(request: TxnRequest): boolean {
  return [request.success, request.failure].some((branch) =>
    branch.some((operation) => operation.type === "put" || (operation.type === "txn" && hasPut(operation.request))),
  );
}

/** The branch chosen for a transaction and for each nested transaction in that branch. */
interface ChosenPath {
  readonly succeeded: boolean;
  readonly nested: readonly (ChosenPath | undefined)[];
}

/**
 * Executes a transaction on `mvcc`, which the caller then commits. As in etcd, all comparisons, including nested ones,
 * see the state before the transaction. The chosen operations are then validated and run in order, and each sees the
 * effects of the earlier ones. If it throws a StoreError, nothing has changed.
 */
export function applyTxn(mvcc: Mvcc, leases: TxnLeases, request: TxnRequest): TxnResponse {
  const path = choosePath(mvcc, request);
  checkChosenOperations(mvcc, leases, request, path);
  return executeBranch(mvcc, leases, request, path);
}

function choosePath(mvcc: Mvcc, request: TxnRequest): ChosenPath {
  const succeeded = request.compare.every((compare) => evaluateCompare(mvcc, compare));
  const operations = succeeded ? request.success : request.failure;
  const nested = operations.map((operation) =>
    operation.type === "txn" ? choosePath(mvcc, operation.request) : undefined,
  );
  return { succeeded, nested };
}

function evaluateCompare(mvcc: Mvcc, compare: Compare): boolean {
  let foundKey = false;
  let allMatch = true;
  mvcc.walk(spanOf(compare), (head) => {
    if (head.deleted) return true;
    foundKey = true;
    allMatch = matches(compare, head);
    return allMatch;
  });
  if (foundKey) return allMatch;
  // For a missing key, value comparisons fail and all numeric fields are 0.
  return compare.target === "value" ? false : matches(compare, undefined);
}

function matches(compare: Compare, version: Version | undefined): boolean {
  let sign: number;
  switch (compare.target) {
    case "value":
      sign = version === undefined ? 1 : compareBytes(version.value, compare.operand);
      break;
    case "lease": {
      const lease = version?.lease ?? 0n;
      sign = lease < compare.operand ? -1 : lease > compare.operand ? 1 : 0;
      break;
    }
    case "version":
      sign = (version?.version ?? 0) - compare.operand;
      break;
    case "create":
      sign = (version?.createRevision ?? 0) - compare.operand;
      break;
    case "mod":
      sign = (version?.modRevision ?? 0) - compare.operand;
      break;
  }
  switch (compare.result) {
    case "=":
      return sign === 0;
    case "!=":
      return sign !== 0;
    case "<":
      return sign < 0;
    case ">":
      return sign > 0;
  }
}

/**
 * Validates the chosen operations. Puts are checked before ranges, because etcd reports the put's error if both are
 * invalid.
 */
function checkChosenOperations(mvcc: Mvcc, leases: TxnLeases, request: TxnRequest, path: ChosenPath): void {
  forEachChosen(request, path, (operation) => {
    if (operation.type === "put") checkPut(mvcc, leases, operation);
  });
  forEachChosen(request, path, (operation) => {
    if (operation.type === "range") mvcc.checkRevision(Math.max(0, operation.request.revision ?? 0));
  });
}

function forEachChosen(request: TxnRequest, path: ChosenPath, visit: (operation: Operation) => void): void {
  const operations = path.succeeded ? request.success : request.failure;
  operations.forEach((operation, at) => {
    const nested = path.nested[at];
    if (operation.type === "txn" && nested !== undefined) forEachChosen(operation.request, nested, visit);
    else visit(operation);
  });
}

function checkPut(mvcc: Mvcc, leases: TxnLeases, put: Extract<Operation, { readonly type: "put" }>): void {
  if ((put.ignoreValue || put.ignoreLease) && mvcc.newest(keyText(put.key)) === undefined)
    throw new StoreError(
      "KeyNotFound",
      `Cannot keep the value or lease of the key "${keyText(put.key)}": there is no such key`,
    );
  const lease = put.lease ?? 0n;
  if (lease !== 0n && !leases.has(lease))
    throw new StoreError(
      "LeaseNotFound",
      `Cannot attach the key "${keyText(put.key)}" to lease ${lease}: there is no such lease`,
    );
}

function executeBranch(mvcc: Mvcc, leases: TxnLeases, request: TxnRequest, path: ChosenPath): TxnResponse {
  const operations = path.succeeded ? request.success : request.failure;
  const results = operations.map((operation, at) => executeOperation(mvcc, leases, operation, path.nested[at]));
  return { revision: mvcc.pendingRevision, succeeded: path.succeeded, results };
}

function executeOperation(
  mvcc: Mvcc,
  leases: TxnLeases,
  operation: Operation,
  nested: ChosenPath | undefined,
): OperationResult {
  switch (operation.type) {
    case "range":
      return { type: "range", ...mvcc.range(operation.request) };
    case "put": {
      const name = keyText(operation.key);
      const existing = operation.ignoreValue || operation.ignoreLease ? mvcc.newest(name) : undefined;
      const value = operation.ignoreValue && existing !== undefined ? existing.value : operation.value;
      const lease = operation.ignoreLease && existing !== undefined ? existing.lease : (operation.lease ?? 0n);
      const previous = mvcc.put(name, value, lease);
      const previousLease = previous?.lease ?? 0n;
      if (previousLease !== lease) leases.moveKey(name, previousLease, lease);
      return operation.previous && previous !== undefined ? { type: "put", previous } : { type: "put" };
    }
    case "deleteRange": {
      const deletedVersions = mvcc.deleteRange(spanOf(operation));
      for (const version of deletedVersions) if (version.lease !== 0n) leases.moveKey(version.name, version.lease, 0n);
      return {
        type: "deleteRange",
        deleted: deletedVersions.length,
        previous: operation.previous ? deletedVersions : [],
      };
    }
    case "txn":
      if (nested === undefined) throw new Error("A nested transaction has no chosen path");
      return { type: "txn", ...executeBranch(mvcc, leases, operation.request, nested) };
  }
}
