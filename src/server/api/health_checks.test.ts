import { expect, test } from "bun:test";
import { createCluster } from "../../store/membership/members.test_support.ts";
import { healthChecks } from "./health_checks.ts";

test("a stalled disk fails the write check, and a lost leader the readiness check, but not the liveness check", async () => {
  const cluster = await createCluster(3);
  const [first, ...others] = cluster.machines;
  if (first === undefined) throw new Error("expected three servers");
  const { signal } = new AbortController();
  const { store } = first;
  const checks = healthChecks({
    store,
    clock: cluster.clock,
    externalEtcdProblem: undefined,
    isLoadingRoles: () => false,
    isCreatingDefaultRoles: () => false,
    stopSignal: signal,
  });
  const failingChecks = async () => {
    const results = await cluster.clock.complete(
      Promise.all(
        checks.map(async ({ name, affectsLiveness, check }) => ((await check()) ? [{ name, affectsLiveness }] : [])),
      ),
      60_000,
    );
    return results.flat();
  };
  expect(await failingChecks()).toEqual([]);
  for (const { disk } of cluster.machines) disk.syncMs = [12_000, 12_000];
  expect(await failingChecks()).toEqual([{ name: "write", affectsLiveness: false }]);
  for (const { disk } of cluster.machines) disk.syncMs = [0, 0];
  await cluster.clock.advance(30_000);
  expect(await failingChecks()).toEqual([]);
  for (const other of others) other.kill();
  await cluster.until(() => store.status().leaderId === 0n);
  expect(await failingChecks()).toEqual([
    { name: "etcd-readiness", affectsLiveness: false },
    { name: "write", affectsLiveness: false },
  ]);
  await cluster.close();
});
