import { expect, test } from "bun:test";
import { unsavedBuildValue } from "./definition.ts";
import { inForceOf } from "./in_force.ts";

const running = {
  settings: { startCommand: "serve", variables: { SAME: "1", CHANGED: "old", REMOVED: "1" } },
  environment: { BUILD_TOKEN: unsavedBuildValue, FROM_FILE: "file" },
};
const saved = { SAME: "1", CHANGED: "new", ADDED: "1", BUILD_TOKEN: "secret", FROM_FILE: "override" };

test("a changed, added or removed variable is not deployed, and no value is returned", () => {
  expect(inForceOf(running, saved)).toEqual({
    settings: { startCommand: "serve" },
    undeployedVariables: ["ADDED", "CHANGED", "FROM_FILE", "REMOVED"],
  });
});

test("a variable that the release has left out as unused is not reported", () => {
  const variables = { ...running.settings.variables, UNUSED: "1" };
  expect(inForceOf(running, variables, true).undeployedVariables).toEqual([]);
});
