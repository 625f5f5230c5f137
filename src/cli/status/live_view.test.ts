import { expect, test } from "bun:test";
import { waitingToStart } from "../../wherry_api/node/memory_short.ts";
import { type Responder, wherry } from "../cluster.test_support.ts";
import { renderScreen } from "./live_view.ts";

const respond: Responder = ({ path }) => {
  if (path === "/version") return { gitVersion: "v1.35.0" };
  if (path.startsWith("/readyz")) return new Response("ok");
  if (path.startsWith("/api/v1/pods?")) {
    const metadata = { name: "web-1", namespace: "shop", creationTimestamp: "2026-11-23T11:00:00Z" };
    const pod = { metadata, spec: { containers: [] }, status: { phase: "Pending" } };
    const status = {
      phase: "Running",
      conditions: [{ type: "PodReadyToStartContainers", status: "False", lastTransitionTime: "2026-11-23T11:59:00Z" }],
      containerStatuses: [
        { name: "web", image: "web", imageID: "", ready: false, restartCount: 0, state: { waiting: waitingToStart } },
      ],
    };
    return { items: [pod, { ...pod, metadata: { ...metadata, name: "queued" }, status }] };
  }
  return path.startsWith("/api") ? { items: [] } : undefined;
};

test("status --watch shows the status and failing pods until q is pressed", async () => {
  const { code, out } = await wherry(["status", "--watch"], { respond, terminal: true, input: "q" });
  expect(code).toBe(0);
  expect(out).toStartWith("\u001b[2J\u001b[HServer:");
  expect(out).toMatch(/Pending +0 +60m +shop\/web-1/);
  expect(out).not.toContain("shop/queued");
  expect((await wherry(["status", "--watch"], { respond })).code).toBe(2);
});

test("the screen is truncated to the terminal's size", () => {
  const text = Array.from({ length: 50 }, (_, index) => `${index} ${"x".repeat(100)}`).join("\n");
  const lines = renderScreen(text, 80, 24).split("\r\n");
  expect(lines.length).toBe(23);
  expect(lines[0]?.length).toBe("\u001b[H".length + 80 + "\u001b[K".length);
  expect(lines.at(-1)).toContain("... and 28 more lines");
});
