import { expect, test } from "bun:test";
import { ManualClock } from "../../api/registry/cluster.test_support.ts";
import type { RestorePlan } from "../../wherry_api/storage/restore_files_api.ts";
import { planResponse } from "./restore.ts";

function start() {
  const clock = new ManualClock();
  const plan = Promise.withResolvers<RestorePlan>();
  const options = { env: { clock }, stopSignal: new AbortController().signal };
  return { clock, plan, response: planResponse(options, new Request("http://localhost/"), plan.promise) };
}

test("a plan that outlasts a request's time limit still arrives as JSON, and so does its failure", async () => {
  const expected = { paths: [], hasData: true, omissions: [] };
  const slow = start();
  const failing = start();
  for (const { clock, response } of [slow, failing]) {
    clock.advance(30_000);
    await response;
    clock.advance(90_000);
  }
  slow.plan.resolve(expected);
  failing.plan.reject(new Error("no quorum"));
  expect(await (await slow.response).json()).toEqual(expected);
  const omissions = [{ text: "nothing was changed: no quorum", isFailure: true }];
  expect(await (await failing.response).json()).toEqual({ ...expected, omissions });
});

test("a plan that is refused at once is an error", async () => {
  const { plan, response } = start();
  plan.reject(new Error("--from names no container"));
  await expect(response).rejects.toThrow("--from names no container");
});
