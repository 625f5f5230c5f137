import { expect, test } from "bun:test";
import { membersOf } from "../../store/membership/members.test_support.ts";
import { healthChecks } from "./health_checks.ts";

test("a server without a leader is not ready, and a restart would not help it", async () => {
  const cluster = await membersOf(3);
  const [first, ...others] = cluster.machines;
  if (first === undefined) throw new Error("there are three");
  const { signal } = new AbortController();
  const { store } = first;
  const checks = healthChecks({
    store,
    problem: undefined,
    isLoading: () => false,
    isNew: () => false,
    ending: signal,
  });
  const failing = async () => {
    const found = await Promise.all(
      checks.map(async ({ name, live, check }) => ((await check()) ? [{ name, live }] : [])),
    );
    return found.flat();
  };
  expect(await failing()).toEqual([]);
  for (const other of others) other.kill();
  await cluster.until(() => store.status().leaderId === 0n);
  expect(await failing()).toEqual([{ name: "etcd-readiness", live: false }]);
  await cluster.close();
});
