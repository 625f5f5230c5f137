import { expect, test } from "bun:test";
import { Violation } from "../../violation.ts";
import { checkHistory, type History, type Operation, type WatchRecord } from "./history.ts";

const history: History = [
  { revision: 2, changes: [{ key: "a", value: "1" }] },
  { revision: 3, changes: [{ key: "a", value: "2" }] },
  { revision: 4, changes: [{ key: "a", value: undefined }] },
];
const write = (value: string, revision: number, startMs: number, endMs: number): Operation => ({
  client: "c",
  action: { type: "write", changes: [{ key: "a", value }] },
  invokedMs: startMs,
  outcome: { type: "done", returnedMs: endMs, revision },
});
const read = (revision: number, startMs: number, seen?: { value: string; modRevision: number }): Operation => ({
  client: "c",
  action: { type: "read", keys: ["a"] },
  invokedMs: startMs,
  outcome: { type: "done", returnedMs: startMs + 1, revision, seen: new Map(seen === undefined ? [] : [["a", seen]]) },
});
const unacknowledgedDelete: Operation = {
  client: "c",
  action: { type: "write", changes: [{ key: "a", value: undefined }] },
  invokedMs: 20,
  outcome: undefined,
};
const consistentOperations = [
  write("1", 2, 0, 1),
  write("2", 3, 2, 3),
  unacknowledgedDelete,
  read(3, 10, { value: "2", modRevision: 3 }),
  read(4, 30),
];
const consistencyVerdict = (operations: readonly Operation[], watched: readonly WatchRecord[] = []) => {
  try {
    checkHistory(history, operations, watched, new Set());
    return "consistent";
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    return error.message;
  }
};

test("a consistent history passes, even with an operation whose outcome is unknown", () => {
  expect(consistencyVerdict(consistentOperations)).toBe("consistent");
});

test("each kind of inconsistency is detected", () => {
  const replaceOperation = (index: number, ...replacements: Operation[]) => [
    ...consistentOperations.slice(0, index),
    ...consistentOperations.slice(index + 1),
    ...replacements,
  ];
  expect(consistencyVerdict(replaceOperation(0))).toContain("no client wrote");
  expect(consistencyVerdict([...consistentOperations, write("9", 5, 40, 41)])).toContain(
    "was acknowledged at revision 5",
  );
  expect(consistencyVerdict([...consistentOperations, read(2, 31, { value: "1", modRevision: 2 })])).toContain(
    "was told revision 2",
  );
  expect(consistencyVerdict([...consistentOperations, read(4, 31, { value: "2", modRevision: 3 })])).toContain(
    "saw a as",
  );
  expect(consistencyVerdict(replaceOperation(2))).toContain("no client requested");
  const rejectedWrite: Operation = { ...write("2", 3, 2, 3), outcome: { type: "refused", returnedMs: 3 } };
  expect(consistencyVerdict(replaceOperation(1, rejectedWrite))).toContain("was rejected");
  const compareAndSwap = (expectedRevision: number, succeeded: boolean): Operation => ({
    client: "c",
    action: { type: "compareAndSwap", key: "a", expected: expectedRevision, changes: [{ key: "a", value: "2" }] },
    invokedMs: 2,
    outcome: { type: "done", returnedMs: 3, revision: 3, succeeded },
  });
  expect(consistencyVerdict(replaceOperation(1, compareAndSwap(2, true)))).toBe("consistent");
  expect(consistencyVerdict(replaceOperation(1, compareAndSwap(1, true)))).toContain("a compare of a");
});

test("a watch must deliver every change once and in order, but may end early", () => {
  const watcherThatSaw = (...revisions: number[]): WatchRecord[] => [
    {
      watcher: "w",
      from: 2,
      events: revisions.map((revision) => ({ revision, changes: history[revision - 2]?.changes ?? [] })),
    },
  ];
  expect(consistencyVerdict(consistentOperations, watcherThatSaw(2, 3))).toBe("consistent");
  expect(consistencyVerdict(consistentOperations, watcherThatSaw(2, 4))).toContain("where 3 belongs");
  expect(consistencyVerdict(consistentOperations, watcherThatSaw(2, 2))).toContain("where 3 belongs");
  expect(
    consistencyVerdict(consistentOperations, [{ watcher: "w", from: 2, events: [{ revision: 2, changes: [] }] }]),
  ).toContain("was told that");
});
