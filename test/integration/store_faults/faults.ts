import type { SeededRandom } from "../../../src/sim/random.ts";
import type { MemberProcess } from "./member_process.ts";

export interface RealFault {
  readonly name: string;
  /** The range of its duration. */
  readonly durationMs: readonly [from: number, to: number];
  /**
   * Injects the fault, and returns a function that clears it. Returns undefined if the fault cannot be injected now.
   */
  inject(random: SeededRandom, leader: MemberProcess | undefined): Promise<(() => void | Promise<void>) | undefined>;
}

export const leaderKilled = "leader killed";

/**
 * Returns two lists of faults that run concurrently: process faults and network faults. Members in `heldDown` must not
 * be restarted. `mayCorrupt` reports whether every acknowledged write is on more than one disk.
 */
export function faultsOf(
  members: readonly MemberProcess[],
  heldDown: Set<MemberProcess>,
  mayCorrupt: () => Promise<boolean>,
): readonly (readonly RealFault[])[] {
  const pickMember = (random: SeededRandom): MemberProcess => {
    const [first, ...rest] = members;
    if (first === undefined) throw new Error("There are no members");
    return random.pick([first, ...rest]);
  };
  const kill = async (...killed: MemberProcess[]) => {
    for (const member of killed) heldDown.add(member);
    await Promise.all(killed.map((member) => member.kill()));
    return () => {
      for (const member of killed) heldDown.delete(member);
    };
  };
  const pause = (member: MemberProcess) => {
    member.pause();
    return () => member.resume();
  };
  const unplug = async (member: MemberProcess) => {
    await member.setLink("down");
    return () => member.setLink("up");
  };
  const block = async (...pairs: (readonly [MemberProcess, MemberProcess])[]) => {
    for (const [to, from] of pairs) await to.dropPacketsFrom(from);
    return async () => {
      for (const [to] of pairs) await to.clearPacketFilters();
    };
  };
  return [
    [
      { name: leaderKilled, durationMs: [0, 3000], inject: async (_, leader) => leader && kill(leader) },
      { name: "one killed", durationMs: [0, 3000], inject: (random) => kill(pickMember(random)) },
      { name: "all killed", durationMs: [0, 500], inject: () => kill(...members) },
      {
        name: "one killed on every start",
        durationMs: [1000, 3000],
        inject: async (random) => {
          const killed = pickMember(random);
          await killed.kill();
          const timer = setInterval(() => void killed.kill(), random.between(100, 1200));
          return () => clearInterval(timer);
        },
      },
      {
        name: "bit flips in one member's files",
        durationMs: [0, 500],
        inject: async (random) => {
          const damaged = pickMember(random);
          if (!(await mayCorrupt())) return undefined;
          const clear = await kill(damaged);
          damaged.flipBits(random, 3);
          return clear;
        },
      },
      { name: "leader stopped", durationMs: [100, 5000], inject: async (_, leader) => leader && pause(leader) },
      { name: "one stopped", durationMs: [100, 5000], inject: async (random) => pause(pickMember(random)) },
    ],
    [
      { name: "leader cut off", durationMs: [500, 6000], inject: async (_, leader) => leader && unplug(leader) },
      { name: "one cut off", durationMs: [500, 6000], inject: (random) => unplug(pickMember(random)) },
      {
        name: "two partitioned from each other",
        durationMs: [500, 6000],
        inject: async (random) => {
          const [a, b] = [pickMember(random), pickMember(random)];
          return a === b ? undefined : block([a, b], [b, a]);
        },
      },
      {
        name: "one-way partition",
        durationMs: [500, 6000],
        inject: async (random) => {
          const [a, b] = [pickMember(random), pickMember(random)];
          return a === b ? undefined : block([a, b]);
        },
      },
      {
        name: "packet loss",
        durationMs: [500, 6000],
        inject: async (random) => {
          const chosen = pickMember(random);
          await chosen.dropPacketsRandomly(random.between(5, 40));
          return () => chosen.clearPacketFilters();
        },
      },
      {
        name: "leadership transfer",
        durationMs: [0, 0],
        inject: async (random, leader) => {
          const to = pickMember(random);
          const report = await to.call("report", undefined).catch(() => undefined);
          if (leader === undefined || report === undefined) return undefined;
          void leader.call("moveLeader", report.status.memberId).catch(() => undefined);
          return () => undefined;
        },
      },
    ],
  ];
}
