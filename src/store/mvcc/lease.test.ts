import { describe, expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { Leases } from "./lease.ts";

function setup() {
  const clock = new VirtualClock();
  const revoked: { id: bigint; atMs: number }[] = [];
  // A checkpoint saves a lease's remaining time in the Raft log. Saving 0 clears the checkpoint, which restores the
  // full TTL.
  const checkpoints: { id: bigint; remainingSeconds: number }[][] = [];
  let failProposals = false;
  const leases: Leases = new Leases(clock, {
    revoke: async (id) => {
      if (failProposals) throw new Error("no room");
      revoked.push({ id, atMs: clock.monotonicMs() });
      leases.revoke(id);
    },
    checkpoint: async (updates) => {
      if (failProposals) throw new Error("no room");
      checkpoints.push([...updates]);
      for (const { id, remainingSeconds } of updates) leases.checkpoint(id, remainingSeconds);
    },
  });
  return {
    clock,
    leases,
    revoked,
    checkpoints,
    setProposalsFail: (shouldFail: boolean) => {
      failProposals = shouldFail;
    },
  };
}

describe("Leases", () => {
  test("are revoked at about 1,000 per second if many expire together", async () => {
    const { clock, leases, revoked } = setup();
    for (let id = 1n; id <= 3000n; id++) leases.grant(id, 10);
    leases.startTimers();
    await clock.advance(9_999);
    expect(revoked).toEqual([]);
    await clock.advance(1000);
    expect(revoked.length).toBeGreaterThan(900);
    expect(revoked.length).toBeLessThan(1100);
    await clock.advance(3000);
    expect(revoked.length).toBe(3000);
    expect(new Set(revoked.map(({ id }) => id)).size).toBe(3000);
  });

  test("expire on time, regardless of grant order and of other leases' keep-alives", async () => {
    const { clock, leases, revoked } = setup();
    leases.startTimers();
    leases.grant(1n, 60);
    leases.grant(2n, 5);
    leases.grant(3n, 20);
    for (let at = 0; at < 10; at++) {
      await clock.advance(4000);
      await leases.keepAlive(2n);
    }
    await clock.advance(30_000);
    const revocationTimes = revoked.map(({ id, atMs }) => [id, Math.round(atMs / 1000)]);
    const start = clock.monotonicMs() - 70_000;
    expect(revocationTimes).toEqual([
      [3n, Math.round((start + 20_000) / 1000)],
      [2n, Math.round((start + 45_000) / 1000)],
      [1n, Math.round((start + 60_000) / 1000)],
    ]);
  });

  test("are revoked only by the leader, which retries after a failure", async () => {
    const { clock, leases, revoked, setProposalsFail } = setup();
    leases.grant(1n, 5);
    await clock.advance(20_000);
    expect(revoked).toEqual([]);
    leases.startTimers();
    setProposalsFail(true);
    await clock.advance(10_000);
    setProposalsFail(false);
    await clock.advance(1100);
    expect(revoked.map(({ id }) => id)).toEqual([1n]);
    leases.grant(2n, 5);
    leases.stopTimers();
    await clock.advance(20_000);
    expect(revoked.length).toBe(1);
    leases.startTimers();
    await clock.advance(4900);
    expect(revoked.length).toBe(1);
    await clock.advance(200);
    expect(revoked.length).toBe(2);
  });

  test("change their replicated state only through Raft proposals", async () => {
    const { clock, leases, setProposalsFail, checkpoints } = setup();
    leases.startTimers();
    leases.grant(1n, 3600);
    await clock.advance(1_900_000);
    expect(checkpoints).toEqual([[{ id: 1n, remainingSeconds: 1800 }]]);
    setProposalsFail(true);
    await expect(leases.keepAlive(1n)).rejects.toThrow("no room");
    expect(leases.list()[0]?.remainingSeconds).toBe(1800);
    setProposalsFail(false);
    expect(await Promise.all([leases.keepAlive(1n), leases.keepAlive(1n)])).toEqual([3600, 3600]);
    expect(checkpoints.length).toBe(2);
    expect(leases.list()[0]?.remainingSeconds).toBe(0);
    expect(await leases.keepAlive(1n)).toBe(3600);
    expect(checkpoints.length).toBe(2);
  });

  test("acknowledge a keep-alive only after the lease's checkpoint is cleared in the log", async () => {
    const clock = new VirtualClock();
    const log: { remainingSeconds: number; commit: () => void }[] = [];
    const leases: Leases = new Leases(clock, {
      revoke: async () => undefined,
      checkpoint: (updates) =>
        new Promise((resolve) => {
          for (const { id, remainingSeconds: seconds } of updates)
            log.push({
              remainingSeconds: seconds,
              commit: () => {
                leases.checkpoint(id, seconds);
                resolve();
              },
            });
        }),
    });
    leases.startTimers();
    leases.grant(1n, 3600);
    await clock.advance(1_900_000);
    let acknowledged = false;
    void leases.keepAlive(1n).then(() => {
      acknowledged = true;
    });
    await clock.advance(1);
    // The keep-alive must clear the checkpoint by proposing 0, but only after the pending checkpoint (1800 s remaining)
    // has been committed.
    expect([log.map(({ remainingSeconds }) => remainingSeconds), acknowledged]).toEqual([[1800], false]);
    log[0]?.commit();
    await clock.advance(1);
    expect([log.map(({ remainingSeconds }) => remainingSeconds), acknowledged]).toEqual([[1800, 0], false]);
    log[1]?.commit();
    await clock.advance(1);
    expect([leases.list()[0]?.remainingSeconds, acknowledged]).toEqual([0, true]);
  });

  test("are replaced entirely by a snapshot's leases", async () => {
    const { clock, leases, revoked } = setup();
    leases.startTimers();
    leases.grant(1n, 5);
    leases.grant(2n, 5);
    leases.restore([{ id: 2n, ttlSeconds: 30, remainingSeconds: 10 }]);
    await clock.advance(9000);
    expect(revoked).toEqual([]);
    await clock.advance(1100);
    expect(revoked.map(({ id }) => id)).toEqual([2n]);
    expect(leases.has(1n)).toBe(false);
  });
});
