import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { SimDocker } from "../../sim/devices/docker.ts";
import { SimDialer } from "../../sim/devices/host.ts";
import { SeededRandom } from "../../sim/random.ts";
import { expandProbeCommand, runHandler, runProbe } from "./handlers.ts";

test("an HTTP probe follows redirects only on the same host", async () => {
  const responses: Readonly<Record<string, number | string>> = {
    "/moved": "/ready",
    "/ready": 200,
    "/broken": "http://192.0.2.7:8080/down",
    "/down": 500,
    "/away": "https://example.com/",
    "/round": "/round",
  };
  const http = {
    fetch: async (url: string) => {
      const response = responses[new URL(url).pathname] ?? 404;
      return typeof response === "number"
        ? new Response("", { status: response })
        : new Response("Found.", { status: 302, headers: { location: response } });
    },
  };
  const clock = new VirtualClock();
  const runtime = new SimDocker({ clock, random: new SeededRandom(1), images: [] }).forCluster("c");
  const target = { container: { name: "main", image: "x" }, containerId: "c", podIp: "192.0.2.7" };
  const probe = (path: string) =>
    runHandler({ http, clock, runtime, dialer: new SimDialer() }, { httpGet: { path, port: 8080 } }, target, 1000);
  expect(await probe("/moved")).toEqual({ ok: true, message: "" });
  expect(await probe("/broken")).toEqual({ ok: false, message: "HTTP probe failed with statuscode: 500" });
  const message = "Probe terminated redirects, Response body: Found.";
  expect(await probe("/away")).toEqual({ ok: true, message, isWarning: true });
  expect((await probe("/round")).message).toContain("stopped after 10 redirects");
});

test("the container's variables are expanded in a probe's command", () => {
  const container = { name: "main", image: "x", env: [{ name: "PORT", value: "80" }] };
  const { exec } = expandProbeCommand(
    { exec: { command: ["check", "$(PORT)", "$$(hostname)", "$(date)"] } },
    container,
  );
  expect(exec?.command).toEqual(["check", "80", "$(hostname)", "$(date)"]);
});

test("a probe that fails while its container is paused for a backup is retried after the pause", async () => {
  const statesAtAttempts: string[] = [];
  let state: "before" | "paused" | "after" = "before";
  const http = {
    async fetch() {
      statesAtAttempts.push(state);
      if (state === "before") state = "paused";
      return new Response("", { status: state === "paused" ? 500 : 200 });
    },
  };
  const unpause = async () => {
    await Promise.resolve();
    state = "after";
  };
  const paused = { untilUnpaused: () => (state === "paused" ? unpause() : undefined), wasPausedSince: () => true };
  const clock = new VirtualClock();
  const runtime = new SimDocker({ clock, random: new SeededRandom(1), images: [] }).forCluster("c");
  const target = { container: { name: "main", image: "x" }, containerId: "c", podIp: "192.0.2.7" };
  const effects = { http, clock, runtime, dialer: new SimDialer(), paused };
  expect((await runProbe(effects, { httpGet: { port: 8080 } }, target, 1000)).ok).toBe(true);
  expect(statesAtAttempts).toEqual(["before", "after"]);
});
