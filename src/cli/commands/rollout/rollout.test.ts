import { expect, test } from "bun:test";
import { wherry } from "../../cluster.test_support.ts";

test.each(["pause", "resume", "restart"])("rollout %s -R reads subdirectories", async (command) => {
  const spec = { paused: command === "resume" };
  const deployment = { apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "web" }, spec };
  const files = { "/home/me/apps/web/deployment.json": JSON.stringify(deployment) };
  const outcome = await wherry(["rollout", command, "-R", "-f", "apps"], { files, respond: () => deployment });
  expect(outcome).toMatchObject({ code: 0, out: expect.stringContaining("deployment.apps/web") });
});
