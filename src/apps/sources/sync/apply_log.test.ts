import { expect, test } from "bun:test";
import { applyLog } from "./apply_log.ts";

test.each([0, 1])("an apply with %d upgrades announces its release command once, and masks secrets", async (count) => {
  const state = {
    builds: {},
    valuesToMask: () => ({ variables: { KEY: "a-long-secret" } }),
    context: { clock: { now: () => 0 } },
    storeBuilds: async () => {},
  };
  const plan = { plan: { upgrades: Array(count).fill({}) }, preview: { notes: [] } };
  const { report, flush } = applyLog(state as never, {} as never, { id: "0123456789" } as never, plan as never);
  report({ type: "progress", text: "running the release command, for up to 25m" });
  report({ type: "progress", text: "release | a-long-secret", isOutput: true });
  await flush();
  expect(state.builds).toMatchObject({
    log: {
      text: expect.stringMatching(/^deploying 0123456 at 1970.*\nrunning the release command.*\nrelease \| \*\*\*\n$/),
    },
  });
});
