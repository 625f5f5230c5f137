import { expect, test } from "bun:test";
import { checkSettings, mergeSettings, type Settings, type SettingsChange } from "./schema.ts";
import type { AppKind } from "./table.ts";

const host = "shop.example.com";

test.each<[string, Settings, SettingsChange, AppKind, Settings]>([
  ["keeps what is not mentioned", { host, tls: "internal" }, {}, "compose", { host, tls: "internal" }],
  ["drops the TLS mode with its domain", { host, tls: "internal" }, { host: null }, "dockerfile", {}],
  ["drops a TLS mode that an earlier version kept", { tls: "internal" }, {}, "compose", {}],
  ["keeps a Dockerfile app's port without a domain", { host, port: 81 }, { host: null }, "dockerfile", { port: 81 }],
  [
    "merges maps",
    { volumes: { "/a": "a", "/b": "" } },
    { volumes: { "/a": null } },
    "dockerfile",
    { volumes: { "/b": "" } },
  ],
  [
    "changes nothing for repeated flags",
    { port: 81, variables: { A: "1" } },
    { port: 81, variables: { A: "1" } },
    "dockerfile",
    { port: 81, variables: { A: "1" } },
  ],
  [
    "leaves databases and commands to a Compose file",
    { databases: { redis: "" }, releaseCommand: "x", schedules: { a: "@daily x" } },
    {},
    "compose",
    {},
  ],
  ["sets PORT once the port changes", { port: 81 }, { port: 82 }, "dockerfile", { port: 82, setsPortVariable: true }],
  [
    "extends .env once a variable changes",
    {},
    { variables: { A: "1" } },
    "compose",
    { variables: { A: "1" }, extendsDotEnv: true },
  ],
])("the merge %s", (_, before, change, kind, expected) => {
  expect(mergeSettings(before, change, kind)).toEqual(expected);
});

test.each<[SettingsChange, AppKind, string]>([
  [{ tls: "internal" }, "compose", "--tls applies only to a domain"],
  [{ port: 80 }, "compose", "--port applies only to a domain"],
  [{ profiles: ["a"] }, "dockerfile", "needs a Compose file"],
  [{ target: "build" }, "compose", "set build.target"],
  [{ variables: { A: "1" } }, "manifests", "cannot be added to manifests"],
  [{ host, probe: "health" }, "compose", "must be a path"],
  [{ host, probe: "https://shop.example.com/" }, "compose", "must be a path"],
  [{ buildContext: "/etc" }, "dockerfile", "not a relative path"],
  [{ volumes: { data: "" } }, "dockerfile", '"data" is not NAME:/PATH'],
  [{ volumes: { "/a": "data:rx" } }, "dockerfile", '"data:/a:rx" is not'],
  [{ port: 80, variables: { PORT: "81" } }, "dockerfile", "contradicts"],
  [{ variables: { A: "x".repeat(200_000) } }, "compose", "larger than 128 KiB"],
  [{ databases: { postgres: "" } }, "compose", "--with applies only to an app without a Compose file"],
  [{ databases: { mongo: "" } }, "dockerfile", '"mongo" is not one of postgres, pgvector, mariadb, redis'],
  [{ databases: { postgres: "latest" } }, "dockerfile", 'cannot have the version "latest"'],
  [{ databases: { postgres: "", mariadb: "" } }, "dockerfile", "would both set DATABASE_URL"],
  [{ databases: { redis: "" }, variables: { REDIS_URL: "x" } }, "dockerfile", "-e REDIS_URL-"],
  [{ databases: { redis: "" }, variables: { SERVICE_PASSWORD_REDIS: "a@b" } }, "dockerfile", "used in a URL"],
  [{ databases: { redis: "" }, volumes: { "/a": "redis-data:ro" } }, "dockerfile", "another name"],
  [{ releaseCommand: '["a", 1]' }, "dockerfile", "neither a shell command nor a JSON array"],
  [{ releaseCommand: " " }, "dockerfile", "has no command"],
  [{ schedules: { a: "@daily x" } }, "compose", "SERVICE/NAME"],
  [{ schedules: { "web/a": "@daily x" } }, "dockerfile", "needs a name"],
  [{ schedules: { "web/a": "61 3 * * * x" } }, "compose", "above maximum (59)"],
  [{ schedules: { a: "0 3 * * ./manage.py clear" } }, "dockerfile", "has an invalid schedule"],
  [{ schedules: { a: "0 3 * * ls" } }, "dockerfile", 'a schedule has five fields, and "ls" is not valid in one. '],
  [{ host: "a.test", redirects: { "www.test": "a.test", "a.test": "a.test" } }, "compose", "a domain to itself"],
  [{ schedules: { a: "daily x" } }, "dockerfile", "fewer than five fields"],
  [{ schedules: { a: "0 0 3 * * * x" } }, "dockerfile", "more than five fields"],
  [{ schedules: { a: "0 3 * * *" } }, "dockerfile", "has no command"],
  [{ schedules: { a: "0 3 30 2 * x" } }, "dockerfile", "would never run"],
  [{ schedules: { a: "@reboot x" } }, "dockerfile", "unrecognized descriptor"],
  [{ schedules: { a: "TZ=Mars/Base @daily x" } }, "dockerfile", "unknown time zone"],
  [{ schedules: { a: "@daily x\ny" } }, "dockerfile", "single line"],
])("invalid change %# is rejected", (change, kind, message) => {
  expect(() => checkSettings(mergeSettings(undefined, change, kind), kind)).toThrow(message);
});

test.each<[Record<string, string>, Record<string, string | null>, Record<string, string> | undefined]>([
  [{ postgres: "16", redis: "" }, { pgvector: "" }, { pgvector: "", redis: "" }],
  [{ pgvector: "" }, { postgres: "" }, { postgres: "" }],
  [{ postgres: "" }, { postgres: null, pgvector: "18" }, { pgvector: "18" }],
  [{ pgvector: "" }, { postgres: null }, undefined],
])("postgres and pgvector are one service: %j with %j is %j", (databases, change, expected) => {
  expect(mergeSettings({ databases }, { databases: change }, "dockerfile").databases).toEqual(expected);
});

test.each<[Record<string, string>, string]>([
  [{ postgres: "", pgvector: "" }, "leave out --with postgres"],
  [{ pgvector: "17-alpine" }, "as in pgvector:17 or pgvector:17-trixie"],
  [{ pgvector: "", mariadb: "" }, "--with pgvector and --with mariadb would both set"],
])("the databases %j are refused", (databases, message) => {
  expect(() => checkSettings({ databases }, "dockerfile")).toThrow(message);
});
