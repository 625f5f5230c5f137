import { expect, test } from "bun:test";
import type { DeployInput } from "../../model/deploy_input.ts";
import { readInput } from "./read.ts";

const fileOf = (path: string, text: string) => new Map([[path, { bytes: new TextEncoder().encode(text) }]]);
const dockerfile = fileOf("Dockerfile", "FROM nginx\nEXPOSE 80\n");
const compose = fileOf("compose.yaml", "services:\n  web: { image: nginx, expose: [80] }\n");

test.each<[Partial<DeployInput>]>([
  [{ volumes: { data: "data" } }],
  [{ databases: { oracle: "" } }],
  [{ databases: { postgres: "" }, variables: { DATABASE_URL: "mine" } }],
  [{ tls: "internal" }],
  [{ syncWrites: true }],
  [{ probe: "health" }],
  [{ memory: { web: "lots" } }],
  [{ releaseTimeout: "5m" }],
  [{ schedules: { nightly: "often" } }],
  [{ host: "a.example.com", redirects: { "b.example.com": "c.example.com" } }],
  [{ host: "a.example.com", allowFrom: { "b.example.com": "::1" } }],
  [{ files: compose, scale: { db: "2" } }],
  [{ files: compose, updateOrder: { db: "stop-first" } }],
  [{ files: compose, host: "db=a.example.com" }],
])("the console's text for refused settings names no flag: %j", async (settings) => {
  const { problem, consoleProblem } = await readInput({ files: dockerfile, defaultProject: "shop", ...settings });
  expect(problem).toMatch(/--[a-z]/);
  expect(consoleProblem).not.toMatch(/(^| )--?[a-z]/);
});
