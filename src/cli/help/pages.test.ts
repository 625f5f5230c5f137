import { expect, test } from "bun:test";
import { commandTable } from "../command_table/all.ts";
import { unsupportedKubectlFlags } from "../kubectl_exceptions.ts";
import { commandSections, commandsOutsideTable } from "./pages.ts";

const listed = commandSections.flatMap(({ commands }) => commands.map(({ name }) => name));

test("every command is listed exactly once: add a new one to a section in pages.ts", () => {
  expect(listed.toSorted()).toEqual([...commandTable, ...commandsOutsideTable].map(({ name }) => name).toSorted());
});

test("the help begins with deploy, and kubectl's commands follow those for apps and data", () => {
  expect(listed[0]).toBe("deploy");
  const takesApps = (name: string) => commandTable.some((one) => one.name === name && one.completesApps);
  const kubectlPositions = listed.flatMap((name, position) =>
    name in unsupportedKubectlFlags && !takesApps(name) ? [position] : [],
  );
  expect(kubectlPositions).not.toEqual([]);
  expect(Math.min(...kubectlPositions)).toBeGreaterThan(listed.indexOf("restore"));
});
