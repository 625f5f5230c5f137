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

/** The leases, as far as a transaction needs to know them. */
export interface LeaseLookup {
  has(id: bigint): boolean;
  /** `name` belongs to `to` from now on, and no longer to `from`; 0n: to none. */
  move(name: string, from: bigint, to: bigint): void;
}

/** The most comparisons and operations in a transaction, nested ones included; etcd's default is 128 of each in a branch. */
const maxOperations = 2048;

/**
 * Refuses what no state could make right: DuplicateKey, InvalidArgument. Done before a proposal, so that the log has only
 * well-formed transactions.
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
  for (const branch of [request.success, request.failure]) checkDistinct(branch);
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

interface Touched {
  readonly puts: Set<string>;
  readonly deletes: Span[];
}

/**
 * No key is put twice, or deleted and then put, on any path through a branch. The rules are etcd's: a branch's deletions come first,
 * then its nested transactions in their order, then its puts. So one nested transaction may delete what one before it puts. The
 * two branches of a nested transaction exclude each other, and may touch the same keys. (etcd overlooks a deletion
 * without an end, "every key from here on"; here it counts as any other.)
 */
function checkDistinct(operations: readonly Operation[]): Touched {
  const deletes = operations.flatMap((operation) => (operation.type === "deleteRange" ? [spanOf(operation)] : []));
  const puts = new Set<string>();
  const duplicate = (name: string) =>
    new StoreError("DuplicateKey", `The key "${name}" is changed more than once in a transaction`);
  const isDeleted = (name: string) => deletes.some((span) => spanContains(span, name));
  for (const operation of operations) {
    if (operation.type !== "txn") continue;
    const branches = [checkDistinct(operation.request.success), checkDistinct(operation.request.failure)];
    for (const branch of branches)
      for (const name of branch.puts) if (puts.has(name) || isDeleted(name)) throw duplicate(name);
    for (const branch of branches) {
      for (const name of branch.puts) puts.add(name);
      deletes.push(...branch.deletes);
    }
  }
  for (const operation of operations) {
    if (operation.type !== "put") continue;
    const name = keyText(operation.key);
    if (puts.has(name) || isDeleted(name)) throw duplicate(name);
    puts.add(name);
  }
  return { puts, deletes };
}

/** Whether it changes nothing on any path: such a transaction needs no entry in the log. */
export function isReadOnly(request: TxnRequest): boolean {
  return [request.success, request.failure].every((branch) =>
    branch.every(
      (operation) => operation.type === "range" || (operation.type === "txn" && isReadOnly(operation.request)),
    ),
  );
}

/** Whether it may put something, on any path. */
export function hasPut(request: TxnRequest): boolean {
  return [request.success, request.failure].some((branch) =>
    branch.some((operation) => operation.type === "put" || (operation.type === "txn" && hasPut(operation.request))),
  );
}

/** Which branch was taken, for the transaction and for each nested one on the way. */
interface Path {
  readonly succeeded: boolean;
  readonly nested: readonly (Path | undefined)[];
}

/**
 * Carries out a transaction on `mvcc`, whose changes the caller commits. As etcd does: all comparisons, nested ones too, look at
 * the state before the transaction; then the chosen operations are checked; then they are done in order, each seeing what
 * those before it did. Throws StoreError with nothing changed.
 */
export function applyTxn(mvcc: Mvcc, leases: LeaseLookup, request: TxnRequest): TxnResponse {
  const path = choose(mvcc, request);
  check(mvcc, leases, request, path);
  return execute(mvcc, leases, request, path);
}

function choose(mvcc: Mvcc, request: TxnRequest): Path {
  const succeeded = request.compare.every((compare) => holds(mvcc, compare));
  const operations = succeeded ? request.success : request.failure;
  const nested = operations.map((operation) =>
    operation.type === "txn" ? choose(mvcc, operation.request) : undefined,
  );
  return { succeeded, nested };
}

function holds(mvcc: Mvcc, compare: Compare): boolean {
  let any = false;
  let all = true;
  mvcc.walk(spanOf(compare), (head) => {
    if (head.deleted) return true;
    any = true;
    all = matches(compare, head);
    return all;
  });
  if (any) return all;
  // A key that is not there has no value to compare with; its numbers are 0.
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

/** Puts first, then ranges: with both wrong, etcd tells of the puts. */
function check(mvcc: Mvcc, leases: LeaseLookup, request: TxnRequest, path: Path): void {
  checkChosen(request, path, (operation) => {
    if (operation.type === "put") checkPut(mvcc, leases, operation);
  });
  checkChosen(request, path, (operation) => {
    if (operation.type === "range") mvcc.checkRevision(Math.max(0, operation.request.revision ?? 0));
  });
}

function checkChosen(request: TxnRequest, path: Path, look: (operation: Operation) => void): void {
  const operations = path.succeeded ? request.success : request.failure;
  operations.forEach((operation, at) => {
    const nested = path.nested[at];
    if (operation.type === "txn" && nested !== undefined) checkChosen(operation.request, nested, look);
    else look(operation);
  });
}

function checkPut(mvcc: Mvcc, leases: LeaseLookup, put: Extract<Operation, { readonly type: "put" }>): void {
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

function execute(mvcc: Mvcc, leases: LeaseLookup, request: TxnRequest, path: Path): TxnResponse {
  const operations = path.succeeded ? request.success : request.failure;
  const results = operations.map((operation, at) => perform(mvcc, leases, operation, path.nested[at]));
  return { revision: mvcc.pendingRevision, succeeded: path.succeeded, results };
}

function perform(mvcc: Mvcc, leases: LeaseLookup, operation: Operation, nested: Path | undefined): OperationResult {
  switch (operation.type) {
    case "range":
      return { type: "range", ...mvcc.range(operation.request) };
    case "put": {
      const name = keyText(operation.key);
      const kept = operation.ignoreValue || operation.ignoreLease ? mvcc.newest(name) : undefined;
      const value = operation.ignoreValue && kept !== undefined ? kept.value : operation.value;
      const lease = operation.ignoreLease && kept !== undefined ? kept.lease : (operation.lease ?? 0n);
      const before = mvcc.put(name, value, lease);
      const leaseBefore = before?.lease ?? 0n;
      if (leaseBefore !== lease) leases.move(name, leaseBefore, lease);
      return operation.previous && before !== undefined ? { type: "put", previous: before } : { type: "put" };
    }
    case "deleteRange": {
      const gone = mvcc.deleteRange(spanOf(operation));
      for (const version of gone) if (version.lease !== 0n) leases.move(version.name, version.lease, 0n);
      return { type: "deleteRange", deleted: gone.length, previous: operation.previous ? gone : [] };
    }
    case "txn":
      if (nested === undefined) throw new Error("A nested transaction has no chosen path");
      return { type: "txn", ...execute(mvcc, leases, operation.request, nested) };
  }
}
