import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import * as z from "zod";
import { CommandEvent } from "./event_schema.ts";

const read = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");

function namesIn(schema: unknown): string[] {
  if (typeof schema !== "object" || schema === null) return [];
  return Object.entries(schema).flatMap(([key, value]) => {
    if (key === "const" || key === "enum") return [value].flat();
    return key === "properties" ? [...Object.keys(value), ...namesIn(Object.values(value))] : namesIn(value);
  });
}

const membersOf = (path: string, type: string) =>
  new RegExp(`export type ${type} =[^;]*;`).exec(read(path).replace(/\/\/.*/g, ""))?.[0].match(/(?<=")\w+(?=")/g) ?? [
    `the type ${type}`,
  ];

test("the reference page names every event, field, value and error code", () => {
  const names = [
    ...namesIn(z.toJSONSchema(CommandEvent)),
    ...membersOf("src/cli/event_schema.ts", "ErrorCode"),
    ...membersOf("src/apps/model/objects/failure_code.ts", "FailureCode"),
    ...membersOf("src/health/diagnosis/diagnosis.ts", "CauseId"),
  ];
  expect(names).toEqual(expect.arrayContaining(["login", "rolledBackTo", "dry-run", "Usage", "Hazard", "Crash"]));
  const page = read("docs/reference/json-output.md");
  expect(names.filter((name) => !page.includes(`\`${name}\``))).toEqual([]);
});
