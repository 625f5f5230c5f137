import type { SeededRandom } from "../../../src/sim/random.ts";
import type { MemberProcess } from "./member_process.ts";

export interface RealFault {
  readonly name: string;
  /** The range of its duration. */
  readonly lasts: readonly [from: number, to: number];
  /**
   * Injects the fault, and returns a function that clears it. Returns undefined if the fault cannot be injected now.
   */
  begin(random: SeededRandom, leader: MemberProcess | undefined): Promise<(() => void | Promise<void>) | undefined>;
}

export const leaderKilled = "leader killed";

/**
 * Returns two lists of faults that run concurrently: process faults and network faults. Members in `heldDown` must not
 * be restarted. `mayCorrupt` reports whether every acknowledged write is on more than one disk.
 */
export function faultsOf(
  members: readonly MemberProcess[],
  heldDown: Set<MemberProcess>,
  mayRot: () => Promise<boolean>,
): readonly (readonly RealFault[])[] {
  const one = (random: SeededRandom): MemberProcess => {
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
  const stop = (member: MemberProcess) => {
    member.stop();
    return () => member.goOn();
  };
  const unplug = async (member: MemberProcess) => {
    await member.setLink("down");
    return () => member.setLink("up");
  };
  const block = async (...pairs: (readonly [MemberProcess, MemberProcess])[]) => {
    for (const [to, from] of pairs) await to.dropPacketsFrom(from);
    return async () => {
      for (const [to] of pairs) await to.hearAll();
    };
  };
  return [
    [
      { name: leaderKilled, lasts: [0, 3000], begin: async (_, leader) => leader && kill(leader) },
      { name: "one killed", lasts: [0, 3000], begin: (random) => kill(one(random)) },
      { name: "all killed", lasts: [0, 500], begin: () => kill(...members) },
      {
        name: "one killed on every start",
        lasts: [1000, 3000],
        begin: async (random) => {
          const killed = one(random);
          await killed.kill();
          const again = setInterval(() => void killed.kill(), random.between(100, 1200));
          return () => clearInterval(again);
        },
      },
      {
        name: "bit flips in one member's files",
        lasts: [0, 500],
        begin: async (random) => {
          const damaged = one(random);
          if (!(await mayRot())) return undefined;
          const end = await kill(damaged);
          damaged.flipBits(random, 3);
          return end;
        },
      },
      { name: "leader stopped", lasts: [100, 5000], begin: async (_, leader) => leader && stop(leader) },
      { name: "one stopped", lasts: [100, 5000], begin: async (random) => stop(one(random)) },
    ],
    [
      { name: "leader cut off", lasts: [500, 6000], begin: async (_, leader) => leader && unplug(leader) },
      { name: "one cut off", lasts: [500, 6000], begin: (random) => unplug(one(random)) },
      {
        name: "two partitioned from each other",
        lasts: [500, 6000],
        begin: async (random) => {
          const [a, b] = [one(random), one(random)];
          return a === b ? undefined : block([a, b], [b, a]);
        },
      },
      {
        name: "one-way partition",
        lasts: [500, 6000],
        begin: async (random) => {
          const [a, b] = [one(random), one(random)];
          return a === b ? undefined : block([a, b]);
        },
      },
      {
        name: "packet loss",
        lasts: [500, 6000],
        begin: async (random) => {
          const chosen = one(random);
          await chosen.lose(random.between(5, 40));
          return () => chosen.hearAll();
        },
      },
      {
        name: "leadership transfer",
        lasts: [0, 0],
        begin: async (random, leader) => {
          const to = one(random);
          const report = await to.call("report", undefined).catch(() => undefined);
          if (leader === undefined || report === undefined) return undefined;
          void leader.call("moveLeader", report.status.memberId).catch(() => undefined);
          return () => undefined;
        },
      },
    ],
  ];
}
