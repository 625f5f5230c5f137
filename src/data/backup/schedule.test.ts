import { expect, test } from "bun:test";
import { type BackupState, releasableBackupsOf } from "./schedule.ts";

test("a log's base is not offered for deletion, also if an earlier release stored it without a code", () => {
  const kept = [
    { backup: "old-base", reason: "it is a base for the log of shop/db" },
    { backup: "old-copy", reason: "it is the last backup of shop/db" },
    { backup: "base", reason: "any words", code: "LogBase" },
    { backup: "copy", reason: "it is a base for nothing", code: "LastCopy" },
  ];
  const releasable = releasableBackupsOf({ kept: JSON.stringify(kept) } as BackupState);
  expect(releasable.map(({ backup }) => backup)).toEqual(["old-copy", "copy"]);
});
