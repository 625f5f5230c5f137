import { expect, test } from "bun:test";
import { mentionsFileLock } from "./lock_evidence.ts";

test.each([
  ["org.apache.lucene.store.LockObtainFailedException: Lock held by another program: /data/write.lock", true],
  ["java.nio.channels.OverlappingFileLockException", true],
  ["sqlite3.OperationalError: database is locked", true],
  ["A server is already running. Check /app/tmp/pids/server.pid.", true],
  ["SyntaxError: unexpected end of block", false],
  ["ERROR: deadlock detected", false],
  ["Your Gemfile.lock is out of date", false],
  ["npm error package-lock.json is missing", false],
  ["Waiting for changelog lock....", false],
])("%s mentions a lock in a volume: %p", (line, expected) => {
  expect(mentionsFileLock(line)).toBe(expected);
});
