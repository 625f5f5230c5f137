import { expect, test } from "bun:test";
import { createCluster } from "../../store/membership/members.test_support.ts";
import { healthChecks } from "./health_checks.ts";

test("a server without a leader fails its readiness check, but not its liveness check", async () => {
  const cluster = await createCluster(3);
  const [first, ...others] = cluster.machines;
  if (first === undefined) throw new Error("expected three servers");
  const { signal } = new AbortController();
  const { store } = first;
  const checks = healthChecks({
    store,
    externalEtcdProblem: undefined,
    isLoadingRoles: () => false,
    isCreatingDefaultRoles: () => false,
    stopSignal: signal,
  });
  const failingChecks = async () => {
    const results = await Promise.all(
      checks.map(async ({ name, affectsLiveness, check }) => ((await check()) ? [{ name, affectsLiveness }] : [])),
    );
    return results.flat();
  };
  expect(await failingChecks()).toEqual([]);
  for (const other of others) other.kill();
  await cluster.until(() => store.status().leaderId === 0n);
  expect(await failingChecks()).toEqual([{ name: "etcd-readiness", affectsLiveness: false }]);
  await cluster.close();
});
