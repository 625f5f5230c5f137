import { beforeAll, expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { readFileSync } from "node:fs";
import { SmartRouter } from "hono/router/smart-router";
import { type Callers, isListedRoute } from "../../../registry/routes.ts";
import { loadLazyModules } from "../../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import { type AccessMatrix, administrators, isDenied, measureAccess, scopedUsers } from "./matrix.ts";
import { matrixPage, matrixPath } from "./page.ts";

setDefaultTimeout(simulationTimeoutMs);

let matrix: AccessMatrix;
/** The routes that the running server has registered with its router. */
let mountedRoutes: { method: string; path: string }[];

beforeAll(async () => {
  await loadLazyModules();
  const add = spyOn(SmartRouter.prototype, "add");
  try {
    matrix = await measureAccess();
    mountedRoutes = add.mock.calls.map(([method, path]) => ({ method, path }));
  } finally {
    add.mockRestore();
  }
});

test("the responses match src/sim/workloads/access/MATRIX.md (if not, run bun scripts/access_matrix.ts and review the diff)", () => {
  expect(matrixPage(matrix)).toBe(readFileSync(matrixPath, "utf8"));
});

test("every authorized write by an agent reaches admission (if not, give the test request a valid object)", () => {
  // The generated Markdown page puts "?" after a verb if the request failed before it reached admission.
  expect(matrixPage(matrix).match(/^.*(create|update|patch|delete|deletecollection|upgrade)\?.*$/gm)).toBeNull();
});

test("the server serves only the routes in the route registry", () => {
  expect(mountedRoutes.length).toBeGreaterThan(30);
  expect(mountedRoutes.filter(({ method, path }) => !isListedRoute(path, method))).toEqual([]);
  expect(matrix.servedUnlistedRequests).toEqual([]);
});

test("a route accepts only the callers that the route registry lists", () => {
  const users = [...scopedUsers, ...administrators];
  const identitiesByCallerType: Readonly<Record<Callers, readonly string[]>> = {
    anyone: matrix.identities,
    "signed-in": [...users, "agent"],
    users,
    "join-token": ["witness", "agent token", "witness token", "server token", "unbound token"],
    nodes: ["agent", ...administrators],
    agents: ["agent"],
    peers: [],
    servers: administrators,
    builders: ["app deploy", ...administrators],
    admins: administrators,
  };
  const unexpected = matrix.routes.flatMap(({ route, request, outcomes }) =>
    [...outcomes]
      .filter(([identity, outcome]) => !isDenied(outcome) && !identitiesByCallerType[route.callers].includes(identity))
      // Count a 404 for the administrator as a denial. Routes that are only for agents respond to other clients with
      // 404 instead of 403.
      .filter(([identity, { status }]) => !(administrators.includes(identity) && status === 404))
      .map(([identity, { status }]) => `${identity}: ${request.method} ${request.path} returned ${status}`),
  );
  expect(unexpected).toEqual([]);
});

test("no response shows a user anything from another namespace", () => {
  const leaks = [...matrix.routes, ...matrix.resources].filter(({ outcomes }) =>
    scopedUsers.some((identity) => outcomes.get(identity)?.leaksOtherNamespace),
  );
  expect(leaks).toEqual([]);
});

test("no request causes an internal error", () => {
  const failed = [...matrix.routes, ...matrix.resources].filter(({ outcomes }) =>
    // Ignore the administrator. Its request for a backup key returns 500 only because the simulator cannot generate
    // such a key.
    [...outcomes].some(([identity, { status }]) => status === 500 && !administrators.includes(identity)),
  );
  expect(failed).toEqual([]);
});
