import { expect, test } from "bun:test";
import { linesToShow } from "./join.ts";

const logLine = (level: string, text: string) => `2030-01-01T00:00:00.000Z ${level} ${text}`;

test("a node's warnings are held, once each, and an error shows them", () => {
  const held = new Set<string>();
  for (const level of ["INFO", "DEBUG", "WARN", "WARN"])
    expect(linesToShow(logLine(level, "no leader"), held, 60_000)).toEqual([]);
  const error = "error: the token has expired";
  expect(linesToShow(error, held, 60_000)).toEqual(["warning: no leader", error]);
  expect(held.size).toBe(0);
});

test("a retry is shown once the join has taken 20 seconds", () => {
  const held = new Set<string>();
  const retry = logLine("WARN", "cannot reach Docker; retrying");
  expect(linesToShow(retry, held, 19_000)).toEqual([]);
  expect(linesToShow(retry, held, 21_000)).toEqual(["warning: cannot reach Docker; retrying"]);
});
