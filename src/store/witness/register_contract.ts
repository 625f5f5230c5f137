import { afterEach, describe, expect, test } from "bun:test";
import {
  emptyWitnessRecord,
  stepWitnessOnRegister,
  type WitnessRecord,
  type WitnessRegister,
} from "../../raft/raft.ts";
import type { Message } from "../../raft/types.ts";

export interface RegisterUnderTest<Version> {
  /** An empty register. */
  readonly register: WitnessRegister<Version>;
  /** Opens the register again, as another process or a restart would. */
  reopen(): Promise<WitnessRegister<Version>>;
  dispose(): Promise<void>;
}

/**
 * Defines the tests that every witness register must pass. A witness is a Raft voter without data, and its Raft state
 * is called its record. A register stores that record, and updates it by compare-and-swap.
 */
export function witnessRegisterContract<Version>(name: string, open: () => Promise<RegisterUnderTest<Version>>): void {
  describe(name, () => {
    let opened: RegisterUnderTest<Version> | undefined;
    const openRegister = async () => {
      opened = await open();
      return opened;
    };
    afterEach(async () => {
      await opened?.dispose();
      opened = undefined;
    });
    const record = (term: number, lastIndex: number): WitnessRecord => ({ term, vote: 7n, lastTerm: term, lastIndex });

    test("starts empty, and stores what is swapped in", async () => {
      const { register, reopen } = await openRegister();
      const empty = await register.read();
      expect(empty.record).toEqual(emptyWitnessRecord);
      expect(await register.swap(empty.version, record(3, 2 ** 40))).toBe(true);
      expect((await register.read()).record).toEqual(record(3, 2 ** 40));
      expect((await (await reopen()).read()).record).toEqual(record(3, 2 ** 40));
    });

    test("rejects a swap that is based on an older version", async () => {
      const { register } = await openRegister();
      const { version } = await register.read();
      expect(await register.swap(version, record(1, 1))).toBe(true);
      expect(await register.swap(version, record(2, 2))).toBe(false);
      // A swap compares versions, not contents. A stale version is still rejected after the record is reset to its
      // initial value.
      const second = await register.read();
      expect(await register.swap(second.version, emptyWitnessRecord)).toBe(true);
      expect(await register.swap(second.version, record(9, 9))).toBe(false);
      expect((await register.read()).record).toEqual(emptyWitnessRecord);
    });

    test("lets exactly one of two concurrent swaps succeed", async () => {
      const { register } = await openRegister();
      for (let round = 1; round <= 20; round++) {
        const { version } = await register.read();
        const succeeded = await Promise.all([
          register.swap(version, record(round, 1)),
          register.swap(version, record(round, 2)),
        ]);
        expect(succeeded.filter((each) => each).length).toBe(1);
        expect((await register.read()).record.lastIndex).toBe(succeeded[0] === true ? 1 : 2);
      }
    });

    test("grants only one vote when two members request votes concurrently", async () => {
      const { register } = await openRegister();
      const voteRequest = (from: bigint, lastIndex: number): Message => ({
        type: "requestVote",
        from,
        to: 9n,
        term: 5,
        lastTerm: 4,
        lastIndex,
        transfer: false,
        commit: 0,
        commitTerm: 0,
      });
      const replies = await Promise.all([
        stepWitnessOnRegister(register, 9n, voteRequest(1n, 8)),
        stepWitnessOnRegister(register, 9n, voteRequest(2n, 8)),
      ]);
      expect(replies.filter((reply) => reply?.type === "requestVoteResponse" && !reply.reject).length).toBe(1);
    });
  });
}
