import { expect, test } from "bun:test";
import type { Caller } from "../api/caller_routes.ts";
import { type SourceRouteOptions, serveSources } from "./source_routes.ts";

test("the source-checks route accepts only GET", async () => {
  const authorizer = { decide: () => ({ allowed: true }) };
  const options = {
    api: { core: { authorizer } },
    localPoller: () => ({ lastPollTimes: () => ({}) }),
  } as unknown as SourceRouteOptions;
  const caller = { identity: { name: "admin", groups: [] } } as unknown as Caller;
  const statusOf = (method: string) =>
    serveSources(options, new Request("https://n1/wherry/v1/source-checks", { method }), caller).then(
      ({ status }) => status,
      ({ code }: { code: number }) => code,
    );
  const statuses = await Promise.all(["GET", "POST", "PUT", "PATCH", "DELETE"].map(statusOf));
  expect(statuses).toEqual([200, 405, 405, 405, 405]);
});
