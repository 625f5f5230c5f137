import { expect, test } from "bun:test";
import { readReport, testAlertAnnotation } from "../../alerts/report.ts";
import { alertsObject, settingsKey } from "../../alerts/settings.ts";
import { type TestCluster, testCluster } from "../../control/cluster.test_support.ts";
import type { Finding } from "../../diagnosis/finding.ts";
import { sleep } from "../../env/clock.ts";
import type { Mail } from "../../env/mailer.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { simulate } from "../../sim/simulation.ts";
import { runAlerts } from "./alert_loop.ts";

const minuteMs = 60_000;
const settings = `
name: harbour
to:
  - webhook: https://hooks.example.com/secret
  - mail: ops@example.com
    from: wherry@example.com
    server: smtp://mail.example.com
alive: {url: https://alive.example.com/secret, every: 5m}
`;
const lost: Finding = {
  id: "NodeNotReady",
  about: "n2",
  severity: "high",
  finding: "the node n2 is not ready",
  risk: "its pods are unavailable",
  command: "wherry why node/n2",
  autoFixable: false,
};

class World {
  readonly cluster: TestCluster;
  findings: readonly Finding[] = [];
  /** The hosts that do not respond. */
  readonly away = new Set<string>();
  /** Custom responses, by host. */
  readonly responses = new Map<string, () => Promise<Response>>();
  readonly called: string[] = [];
  readonly payloads: unknown[] = [];
  readonly mails: Mail[] = [];

  constructor(cluster: TestCluster) {
    this.cluster = cluster;
  }

  /** Starts the alert loop as a new leader. Returns a function that ends its term. */
  lead(): () => void {
    const term = new AbortController();
    const { clock, client, log, sim } = this.cluster;
    const httpClient = {
      fetch: async (url: string, init?: { readonly body?: unknown }) => {
        const { host } = new URL(url);
        if (this.away.has(host)) throw new Error(`cannot reach ${url}`);
        const payload = JSON.parse(String(init?.body ?? "{}"));
        const { title = "" } = payload;
        if (init?.body !== undefined) this.payloads.push(payload);
        this.called.push(`${host} ${title}`.trim());
        return this.responses.get(host)?.() ?? new Response("ok");
      },
    };
    const mailer = { send: async (mail: Mail) => void this.mails.push(mail) };
    const options = { clock, client, log, httpClient, mailer, nodeName: "n1", findings: async () => this.findings };
    void runAlerts(options, AbortSignal.any([term.signal, sim.signal]));
    return () => term.abort();
  }

  async set(text: string): Promise<void> {
    const data = { [settingsKey]: btoa(text) };
    const { client } = this.cluster;
    await client.delete(secretKind, alertsObject).catch(() => undefined);
    await client.create(secretKind, { metadata: alertsObject, data });
  }

  told(host: string): string[] {
    return this.called.filter((one) => one.startsWith(host));
  }

  async problem(): Promise<string | undefined> {
    return (await this.cluster.client.get(configMapKind, alertsObject)).data?.problem;
  }

  advance(minutes: number): Promise<void> {
    return this.cluster.clock.advance(minutes * minuteMs);
  }
}

const inWorld = (check: (world: World) => Promise<void>) => simulate(3, (sim) => check(new World(testCluster(sim))));

test("a fault is told everybody once, whoever leads, and so is its end", () =>
  inWorld(async (world) => {
    await world.set(settings);
    const end = world.lead();
    await world.advance(10);
    world.findings = [lost];
    await world.advance(5);
    end();
    await world.advance(1);
    world.lead();
    await world.advance(30);
    expect(world.told("hooks")).toEqual(["hooks.example.com harbour: the node n2 is not ready"]);
    world.findings = [];
    await world.advance(10);
    expect(world.told("hooks")).toHaveLength(2);
    expect(world.mails.map(({ subject }) => subject)).toEqual([
      "harbour: the node n2 is not ready",
      "harbour: resolved: the node n2 is not ready",
    ]);
    expect(world.mails[0]).toMatchObject({ to: ["ops@example.com"], mustEncrypt: true });
  }));

test("a webhook gets severity and gravity, and the stored state keeps the keys that earlier releases read", () =>
  inWorld(async (world) => {
    await world.set(settings);
    world.lead();
    world.findings = [lost];
    await world.advance(5);
    expect(world.payloads).toMatchObject([{ version: 1, alerts: [{ severity: "high", gravity: "high" }] }]);
    const { data } = await world.cluster.client.get(configMapKind, alertsObject);
    const [alert] = JSON.parse(data?.["state.json"] ?? "{}").alerts;
    expect(Object.keys(alert).sort()).toEqual(["command", "finding", "gravity", "key", "risk", "sinceMs", "told"]);
    expect(Object.values(alert.told)[0]).toEqual({ atMs: expect.any(Number), gravity: "high" });
  }));

test("who does not answer is named, keeps nobody waiting, and hears of it later; the sign of life ends meanwhile", () =>
  inWorld(async (world) => {
    await world.set(settings);
    world.lead();
    world.away.add("hooks.example.com");
    world.findings = [lost];
    await world.advance(60);
    expect(world.mails).toHaveLength(1);
    expect(await world.problem()).toBe("webhook at hooks.example.com: hooks.example.com does not respond");
    const events = world.cluster.api.stored(eventKind).map(({ reason, count }) => [reason, count]);
    expect(events).toEqual([["AlertNotSent", 1]]);
    // The alert is first sent after three minutes. The heartbeat stops after ten more minutes of failures.
    const before = world.told("alive").length;
    expect(before).toBeGreaterThanOrEqual(2);
    expect(before).toBeLessThanOrEqual(4);
    world.away.clear();
    await world.advance(20);
    expect(world.told("hooks")).toEqual(["hooks.example.com harbour: the node n2 is not ready"]);
    expect(await world.problem()).toBeUndefined();
    expect(world.told("alive").length).toBeGreaterThan(before);
    expect(world.mails).toHaveLength(1);
  }));

test("a cluster that is well says so at its times, and writes nothing", () =>
  inWorld(async (world) => {
    await world.set(settings);
    world.lead();
    await world.advance(1);
    const version = (await world.cluster.client.get(configMapKind, alertsObject)).metadata.resourceVersion;
    await world.advance(60);
    expect(world.told("alive")).toHaveLength(13);
    expect((await world.cluster.client.get(configMapKind, alertsObject)).metadata.resourceVersion).toBe(version);
  }));

test("settings that are wrong are named in an event and in the report, until they are right", () =>
  inWorld(async (world) => {
    world.lead();
    await world.advance(1);
    await world.set("to: [{ntfy: https://ntfy.sh}]");
    await world.advance(10);
    const problem = "invalid alert settings: to[0].ntfy: must end with the topic, as in https://ntfy.sh/TOPIC";
    expect(await world.problem()).toBe(problem);
    const events = world.cluster.api.stored(eventKind).map(({ reason, message, count }) => [reason, message, count]);
    expect(events).toEqual([["AlertsMisconfigured", problem, 1]]);
    expect(world.called).toEqual([]);
    await world.set(settings);
    await world.advance(1);
    expect(await world.problem()).toBeUndefined();
    await world.cluster.client.delete(secretKind, alertsObject);
    await world.advance(1);
    expect(world.cluster.api.stored(configMapKind)).toEqual([]);
  }));

test.each(["hooks", "alive"])(
  "a call to %s that never returns delays neither other targets nor the heartbeat",
  (stuck) =>
    inWorld(async (world) => {
      world.responses.set(`${stuck}.example.com`, () => new Promise(() => undefined));
      await world.set(settings);
      world.lead();
      world.findings = [lost];
      await world.advance(10);
      world.findings = [];
      await world.advance(11);
      expect(world.mails).toHaveLength(2);
      expect([world.told("hooks").length, world.told("alive").length]).toEqual(stuck === "hooks" ? [1, 5] : [2, 1]);
    }),
);

test("a slow delivery is recorded once, even if the fault has cleared meanwhile", () =>
  inWorld(async (world) => {
    world.responses.set("hooks.example.com", () => sleep(world.cluster.clock, 18_000).then(() => new Response("ok")));
    await world.set("{name: harbour, wait: 5s, pause: 5s, to: [{webhook: 'https://hooks.example.com/'}]}");
    world.lead();
    world.findings = [lost];
    while (world.called.length === 0) await world.advance(1 / 60);
    world.findings = [];
    await world.advance(5);
    expect(world.called).toEqual([
      "hooks.example.com harbour: the node n2 is not ready",
      "hooks.example.com harbour: resolved: the node n2 is not ready",
    ]);
  }));

test("a test message is sent once and reported, even if its target is slow", () =>
  inWorld(async (world) => {
    const { client, clock } = world.cluster;
    world.responses.set("hooks.example.com", () => sleep(clock, 18_000).then(() => new Response("ok")));
    await world.set(settings);
    world.lead();
    await client.patch(secretKind, alertsObject, "application/merge-patch+json", {
      metadata: { annotations: { [testAlertAnnotation]: "1" } },
    });
    await world.advance(0.5);
    const { trial } = readReport((await client.get(configMapKind, alertsObject)).data);
    expect(trial?.results).toEqual([{ to: "webhook at hooks.example.com" }, { to: "mail to ops@example.com" }]);
    expect(world.told("hooks")).toHaveLength(1);
  }));

test("a target's Retry-After is honoured", () =>
  inWorld(async (world) => {
    world.responses.set(
      "hooks.example.com",
      async () => new Response("", { status: 429, headers: { "retry-after": "1200" } }),
    );
    await world.set(settings);
    world.lead();
    world.findings = [lost];
    await world.advance(20);
    expect(world.told("hooks")).toHaveLength(1);
    await world.advance(5);
    expect(world.told("hooks")).toHaveLength(2);
  }));
