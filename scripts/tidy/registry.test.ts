import { expect, test } from "bun:test";
import { checkRegistered, checkStale } from "./registry.ts";
import { parse } from "./source.ts";

const rules = (text: string, path = "src/server/new.ts") =>
  checkRegistered([
    parse(path, `let request: Request;\n${text}`),
    parse("src/kinds/paths.ts", 'export const dataPath = "/wherry/v1/data"; export const debugPath = "/debug";'),
  ]).map(({ rule }) => rule.replace(/: (add|write) it.*/, ""));

test.each([
  ['const key = "wherry.io/new";', "wherry.io/new is not in the registry"],
  ['const key = "compose.wherry.io/new";', "compose.wherry.io/new is not in the registry"],
  ['const key = "io.wherry.new";', "io.wherry.new is not in the registry"],
  ['const prefix = "wherry.io/";', "a key that is built from wherry.io/ cannot be checked against the registry"],
  ['const domain = "wherry.io";', 'a key that is built from "wherry.io" cannot be checked against the registry'],
  ['app.get("/debug", serve);', "GET /debug is not in the registry"],
  ["app.post(debugPath, serve);", "POST /debug is not in the registry"],
  ['app.delete("/wherry/v1/history", serve);', "DELETE /wherry/v1/history is not in the registry"],
  ['switch (route) { case "PUT /console/session": }', "PUT /console/session is not in the registry"],
  ['if (pathname === "/debug") serve();', "the route /debug is not in the registry"],
  ['const route = { path: "/debug/*", handle };', "the route /debug/* is not in the registry"],
  ['const path = "/wherry/v1/new";', "the route /wherry/v1/new is not in the registry"],
  [`fetch(\`\${dataPath}/new\`);`, "the route /wherry/v1/data/new is not in the registry"],
  ['const wipe = { name: "wipe", allowed: "admins" };', "the operation wipe is not in the registry"],
  ['const wipe: Operation<A, B> = { ...other, name: "wipe" };', "the operation wipe is not in the registry"],
  [
    'const upgrade = { name: "upgrade", allowed: "admins" };',
    "the operation upgrade allows admins, but the registry says servers",
  ],
])("rejects %s", (text, rule) => {
  expect(rules(text)).toEqual([rule]);
});

test("rejects a new case of a handler that is mounted at a wildcard", () => {
  expect(rules('case "DELETE /volumes":', "src/server/console/data/data_service.ts")).toEqual([
    "DELETE /wherry/v1/data/volumes is not in the registry",
  ]);
  expect(rules('new Map([["wipe", wipe]])', "src/server/api/deploy_route.ts")).toEqual([
    "the route /wherry/v1/deploy/wipe is not in the registry",
  ]);
});

test("accepts listed names, comments and tests", () => {
  expect(rules('app.get("/wherry/v1/history", serve); ["wherry.io/tls", "network.compose.wherry.io/"];')).toEqual([]);
  expect(rules("// wherry.io/new")).toEqual([]);
  expect(rules('"wherry.io/new"', "src/server/new.test.ts")).toEqual([]);
});

test("rejects an entry that the source no longer has", () => {
  const found = checkStale([parse("src/a.ts", '"wherry.io/tls-retry"')]).map(({ rule }) => rule.split(" ")[0]);
  expect(found).toContain("wherry.io/tls");
  expect(found).not.toContain("wherry.io/tls-retry");
});
