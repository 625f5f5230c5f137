import { expect, test } from "bun:test";
import { linesToShow, nextSteps } from "./join.ts";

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

test("only a new server is told that the built-in backups stop, and how to set a destination", () => {
  const isTold = (role: string, hadJoined: boolean) =>
    /no built-in backups.*wherry backup schedule/.test(nextSteps(role, hadJoined).join());
  expect(isTold("server", false)).toBe(true);
  expect([isTold("server", true), isTold("agent", false), isTold("witness", false)]).toEqual([false, false, false]);
});
