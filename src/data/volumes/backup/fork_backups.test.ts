import { expect, test } from "bun:test";
import { isExpiredForkBackup } from "./fork_backups.ts";

const needed = "wherry-20261120T030000Z-3f9a1c2e-for-kept.tar.gz.age";

test.each([
  ["an old one of this cluster", "wherry-20261120T030000Z-3f9a1c2e-for-copy.tar.gz.age", true],
  ["a recent one", "wherry-20261123T030000Z-3f9a1c2e-for-copy.tar.gz.age", false],
  ["another cluster's", "wherry-20261120T030000Z-00000000-for-copy.tar.gz.age", false],
  ["a scheduled backup", "wherry-20261120T030000Z-3f9a1c2e-77b0d4aa.tar.gz.age", false],
  ["a manual backup", "wherry-20261120T030000Z.tar.gz.age", false],
  ["one that is needed", needed, false],
])("only a fork's backup expires: %s", (_, name, isExpired) => {
  const rule = { cluster: "3f9a1c2e", nowMs: Date.parse("2026-11-23T12:00:00Z"), needed: [needed] };
  expect(isExpiredForkBackup(name, rule)).toBe(isExpired);
});
