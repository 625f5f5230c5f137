import { expect, test } from "bun:test";
import type { ConversionSettings } from "../../model/settings/schema.ts";
import { databaseAdvice, tlsAdvice } from "./first_start.ts";

test.each<[string, ConversionSettings, RegExp | undefined]>([
  ["KeyError: 'DATABASE_URL'", {}, /--with postgres/],
  ["cannot reach DATABASE_URL", { variables: { DATABASE_URL: "postgres://elsewhere" } }, undefined],
  ["KeyError: 'TEST_DATABASE_URL'", {}, undefined],
  ["sqlite3.OperationalError: no such table: user", {}, /--release-command.*--volume/],
  ['error: relation "users" does not exist', {}, /--release-command$/],
  ["Table 'app.users' doesn't exist", {}, /--release-command$/],
  ["TypeError: unhashable type", {}, undefined],
])("the log %j with %j gets the advice %p", (log, settings, expected) => {
  expect(databaseAdvice(log, settings)).toEqual(expected && expect.stringMatching(expected));
});

test("the TLS errors of lib/pq get advice only with the database of --with", () => {
  const databases = { postgres: "" };
  const noTls = "pq: SSL is not enabled on the server";
  expect(tlsAdvice(noTls, { databases })).toContain("-e PGSSLMODE=disable");
  expect(tlsAdvice('pq: unsupported sslmode "disable?sslmode=disable"', { databases })).toContain("already ends");
  expect(tlsAdvice(noTls, {})).toBeUndefined();
  expect(tlsAdvice(noTls, { databases, variables: { DATABASE_URL: "postgres://elsewhere" } })).toBeUndefined();
});
