import { expect, test } from "bun:test";
import { type AppKind, checkSettings, mergeSettings, type Settings, type SettingsChange } from "./schema.ts";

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
])("invalid change %# is rejected", (change, kind, message) => {
  expect(() => checkSettings(mergeSettings(undefined, change, kind), kind)).toThrow(message);
});
