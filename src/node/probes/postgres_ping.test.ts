import { expect, test } from "bun:test";
import { SimDocker } from "../../sim/devices/docker.ts";
import { SimDialer } from "../../sim/devices/host.ts";
import { simulate } from "../../sim/simulation.ts";
import { withPostgresPing } from "./postgres_ping.ts";

const replies = {
  password: "R\0\0\0\x17\0\0\0\x0aSCRAM-SHA-256\0\0",
  trusted: "R\0\0\0\x08\0\0\0\0",
  error: "E\0\0\0\x13SFATAL\0C57P03\0\0",
  closed: undefined,
  hung: undefined,
  refused: undefined,
};
type Step = readonly [reply: keyof typeof replies, programPasses: boolean, afterMs?: number];

/** Returns what each attempt did. */
async function attempts(...steps: Step[]): Promise<string[]> {
  const done: string[] = [];
  await simulate(1, async ({ clock, random }) => {
    let reply: Step[0] = "password";
    let ok: Step[1] = true;
    let actions = [] as string[];
    let openCount = 0;
    const dialer = new SimDialer();
    dialer.connect = async () => {
      actions.push("ping");
      if (reply === "refused") throw new Error("connection refused");
      openCount++;
      async function* input() {
        if (reply === "hung") await new Promise(() => {});
        if (replies[reply]) yield new TextEncoder().encode(replies[reply]);
      }
      return { input: input(), write: async () => {}, end() {}, close: () => void openCount-- };
    };
    const runtime = new SimDocker({ clock, random }).forCluster("cluster");
    const effects = { clock, dialer, runtime, http: { fetch: () => Promise.reject(new Error("unused")) } };
    const target = { container: { name: "postgres" }, containerId: "1", podIp: "10.42.0.2" };
    const attempt = withPostgresPing(effects, target, async () => {
      actions.push("program");
      return { ok, message: "" };
    });
    for (const step of steps) {
      [reply, ok] = step;
      actions = [];
      const result = attempt();
      await clock.advance(step[2] ?? 10_000);
      done.push([...actions, (await result).ok].join(" "));
      expect(openCount).toBe(0);
    }
  });
  return done;
}

const healthy: Step = ["password", true];

test("a healthy database's probe starts its program only once", async () => {
  expect(await attempts(healthy, healthy, healthy)).toEqual(["program true", "ping true", "ping true"]);
});

test.each(["error", "closed", "hung", "refused"] as const)(
  "a failure (%s) shows in the same attempt",
  async (reply) => {
    const done = await attempts(healthy, [reply, false], [reply, false], healthy, healthy);
    expect(done.slice(1)).toEqual(["ping program false", "program false", "program true", "ping true"]);
  },
);

test.each(["error", "trusted"] as const)("a database that would log a ping (%s) gets no second one", async (reply) => {
  const done = await attempts(healthy, [reply, true, 3_600_000], healthy);
  expect(done.slice(1)).toEqual(["ping program true", "program true"]);
});

test("a healthy database that does not answer a ping gets the next one after a minute", async () => {
  const done = await attempts(healthy, ["hung", true], ["password", true, 60_000], healthy);
  expect(done.slice(1)).toEqual(["ping program true", "program true", "ping true"]);
});
