import { expect, test } from "bun:test";
import { passwordHistoryKey } from "../../../wherry_api/deploy/database_logins.ts";
import { fitsSavedData } from "./restore_namespace.ts";

test("a restore does not advise deleting a Secret that has the history of a database's passwords", () => {
  const saved = { data: { WORD: "b2xk" } };
  expect(fitsSavedData({ data: { WORD: "bmV3" } }, saved)).toBe(false);
  expect(fitsSavedData({ data: { WORD: "bmV3", [passwordHistoryKey]: "W10=" } }, saved)).toBe(true);
});
