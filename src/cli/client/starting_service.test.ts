import { expect, test } from "bun:test";
import { unitFileText, unitPath } from "../../cluster/installation/disk.test_support.ts";
import { wherry } from "../cluster.test_support.ts";

const kubeconfig = JSON.stringify({
  "current-context": "x",
  contexts: [{ name: "x", context: { cluster: "c", user: "u" } }],
  clusters: [{ name: "c", cluster: { server: "https://local:6443" } }],
  users: [{ name: "u", user: { token: "t" } }],
});

/** Runs a command against a service whose node is ready at the nth look. Returns how often the command looked. */
async function looksUntilReady(readyAt: number, serviceAgeMs: number | undefined, environment = {}) {
  let looks = 0;
  const { code } = await wherry(["token", "list"], {
    environment,
    maxTimerMs: 1000,
    serviceAgeMs,
    files: { [unitPath]: unitFileText(), "/var/lib/wherry/kubeconfig.yaml": kubeconfig },
    respond: ({ path }) => {
      if (path === "/readyz") return ++looks < readyAt - 1 ? new Response("starting", { status: 503 }) : {};
      const conditions = [{ type: "Ready", status: looks < readyAt ? "False" : "True" }];
      const metadata = { name: "a", uid: "a", resourceVersion: "1", creationTimestamp: "2026-01-01T00:00:00Z" };
      return { items: path.startsWith("/api/v1/nodes") ? [{ metadata, spec: {}, status: { conditions } }] : [] };
    },
  });
  expect(code).toBe(0);
  return looks;
}

test("a command waits for a service that has just started, until its node is ready or a minute has passed", async () => {
  expect(await looksUntilReady(5, 100)).toBe(5);
  expect(await looksUntilReady(Number.POSITIVE_INFINITY, 100)).toBe(240);
});

test("a command does not wait for a service that is stopped or has run for long, or for another cluster", async () => {
  expect(await looksUntilReady(5, undefined)).toBe(0);
  expect(await looksUntilReady(5, 61_000)).toBe(0);
  expect(await looksUntilReady(5, 100, { KUBECONFIG: "/home/me/config" })).toBe(0);
});
