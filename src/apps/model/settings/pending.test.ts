import { expect, test } from "bun:test";
import { droppedSettingsNote } from "./pending.ts";

test("the note about dropped settings names flags on the command line, and fields in the console", () => {
  const { text, consoleText } = droppedSettingsNote("which was rolled back", [
    "--host",
    "--memory web",
    "the variable A",
  ]);
  expect(text).toContain("changed --host, --memory web, the variable A. That is not applied: give the flags again");
  expect(consoleText).toContain("changed the domain, the memory limit web, the variable A.");
  expect(consoleText).not.toContain("flags");
});
