import { expect, test } from "bun:test";
import { parseStatusError } from "./read_status.ts";
import { notFound } from "./status_error.ts";

const readStatusFields = (code: number, body: unknown) => {
  const error = parseStatusError(code, typeof body === "string" ? body : JSON.stringify(body));
  return [error.code, error.reason, error.message];
};

test("a Status round-trips with its details", () => {
  const error = notFound({ group: "apps", plural: "deployments" }, "web");
  const parsed = parseStatusError(500, JSON.stringify(error.toStatus()));
  expect(parsed.toStatus()).toEqual(error.toStatus());
});

test("the Status at the end of an exec stream is recognized without a kind", () => {
  expect(
    readStatusFields(500, { status: "Failure", reason: "NotFound", message: "no such container", code: 404 }),
  ).toEqual([404, "NotFound", "no such container"]);
});

test("a non-Status body is truncated and reported with the HTTP code", () => {
  const prefix = "the server responded with HTTP status 502: ";
  expect(readStatusFields(502, "<h1>Bad gateway</h1>\n")).toEqual([502, "", `${prefix}<h1>Bad gateway</h1>`]);
  expect(readStatusFields(502, "")).toEqual([502, "", `${prefix}the server gave no reason`]);
  for (const body of ["null", "7", '"text"', "[]", '{"kind":"Pod"}'])
    expect(readStatusFields(502, body)[2]).toBe(prefix + body);
  expect(String(readStatusFields(502, "x".repeat(5000))[2]).length).toBe(prefix.length + 1024);
});

test("Status fields of the wrong type are dropped, and the rest are kept", () => {
  const details = { name: 7, uid: "u", causes: [{ reason: "ExitCode", message: "3" }, 4] };
  const error = parseStatusError(500, JSON.stringify({ kind: "Status", code: "x", reason: {}, message: "m", details }));
  expect([error.code, error.reason, error.message]).toEqual([500, "", "m"]);
  expect(error.details).toEqual({ uid: "u", causes: [{ reason: "ExitCode", message: "3" }, {}] });
});
