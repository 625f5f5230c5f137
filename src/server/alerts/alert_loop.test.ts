import { expect, test } from "bun:test";
import { type TestCluster, testCluster } from "../../control/cluster.test_support.ts";
import { sleep } from "../../env/clock.ts";
import type { Mail } from "../../env/mailer.ts";
import { readReport, testAlertAnnotation } from "../../health/alerts/report.ts";
import { alertsObjectRef, settingsKey } from "../../health/alerts/settings.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { networkPolicyKind } from "../../kinds/networking/network_policy.ts";
import { simulate } from "../../sim/simulation.ts";
import { copyQuarantine, practiceQuarantine } from "../../wherry_api/storage/quarantine.ts";
import { runAlerts } from "./alert_loop.ts";

const minuteMs = 60_000;
/** `to` lists the alert targets. `alive` configures a heartbeat: a periodic request to an external monitor. */
const settings = `
name: harbour
to:
  - webhook: https://hooks.example.com/secret
  - mail: ops@example.com
    from: wherry@example.com
    server: smtp://mail.example.com
alive: {url: https://alive.example.com/secret, every: 5m}
`;
const nodeNotReady: Finding = {
  id: "NodeNotReady",
  about: "n2",
  severity: "high",
  finding: "the node n2 is not ready",
  risk: "its pods are unavailable",
  command: "wherry why node/n2",
  autoFixable: false,
};

class AlertHarness {
  readonly cluster: TestCluster;
  findings: readonly Finding[] = [];
  /** The hosts that do not respond. */
  readonly unreachable = new Set<string>();
  /** Custom responses, by host. */
  readonly responses = new Map<string, () => Promise<Response>>();
  readonly requests: string[] = [];
  readonly payloads: unknown[] = [];
  readonly mails: Mail[] = [];

  constructor(cluster: TestCluster) {
    this.cluster = cluster;
  }

  /** Starts the alert loop as a new leader. Returns a function that ends its term. */
  startLeader(): () => void {
    const term = new AbortController();
    const { clock, client, log, sim } = this.cluster;
    const httpClient = {
      fetch: async (url: string, init?: { readonly body?: unknown }) => {
        const { host } = new URL(url);
        if (this.unreachable.has(host)) throw new Error(`cannot reach ${url}`);
        const payload = JSON.parse(String(init?.body ?? "{}"));
        const { title = "" } = payload;
        if (init?.body !== undefined) this.payloads.push(payload);
        this.requests.push(`${host} ${title}`.trim());
        return this.responses.get(host)?.() ?? new Response("ok");
      },
    };
    const mailer = { send: async (mail: Mail) => void this.mails.push(mail) };
    const options = { clock, client, log, httpClient, mailer, nodeName: "n1", findings: async () => this.findings };
    void runAlerts(options, AbortSignal.any([term.signal, sim.signal]));
    return () => term.abort();
  }

  async setSettings(text: string): Promise<void> {
    const data = { [settingsKey]: btoa(text) };
    const { client } = this.cluster;
    await client.delete(secretKind, alertsObjectRef).catch(() => undefined);
    await client.create(secretKind, { metadata: alertsObjectRef, data });
  }

  requestsTo(host: string): string[] {
    return this.requests.filter((request) => request.startsWith(host));
  }

  async reportedProblem(): Promise<string | undefined> {
    return (await this.cluster.client.get(configMapKind, alertsObjectRef)).data?.problem;
  }

  advanceMinutes(minutes: number): Promise<void> {
    return this.cluster.clock.advance(minutes * minuteMs);
  }
}

const withHarness = (check: (harness: AlertHarness) => Promise<void>) =>
  simulate(3, (sim) => check(new AlertHarness(testCluster(sim))));

test("sends an alert and its resolution once to every target, even across a leader change", () =>
  withHarness(async (harness) => {
    await harness.setSettings(settings);
    const endTerm = harness.startLeader();
    await harness.advanceMinutes(10);
    harness.findings = [nodeNotReady];
    await harness.advanceMinutes(5);
    endTerm();
    await harness.advanceMinutes(1);
    harness.startLeader();
    await harness.advanceMinutes(30);
    expect(harness.requestsTo("hooks")).toEqual(["hooks.example.com harbour: the node n2 is not ready"]);
    harness.findings = [];
    await harness.advanceMinutes(10);
    expect(harness.requestsTo("hooks")).toHaveLength(2);
    expect(harness.mails.map(({ subject }) => subject)).toEqual([
      "harbour: the node n2 is not ready",
      "harbour: resolved: the node n2 is not ready",
    ]);
    expect(harness.mails[0]).toMatchObject({ to: ["ops@example.com"], requireTls: true });
  }));

test("sends nothing in a practice cluster, and nothing about a copy, until their quarantine ends", () =>
  withHarness(async (harness) => {
    const { client } = harness.cluster;
    const practice = await client.create(networkPolicyKind, practiceQuarantine("kube-system", "192.0.2.7"));
    const copy = await client.create(networkPolicyKind, copyQuarantine("default"));
    await harness.setSettings(settings);
    harness.findings = [nodeNotReady, { ...nodeNotReady, about: "default/web", finding: "the copy is down" }];
    harness.startLeader();
    await harness.advanceMinutes(10);
    expect([harness.requests, harness.mails]).toEqual([[], []]);
    await client.delete(networkPolicyKind, practice.metadata);
    await harness.advanceMinutes(10);
    expect(harness.requestsTo("hooks")).toEqual(["hooks.example.com harbour: the node n2 is not ready"]);
    await client.delete(networkPolicyKind, copy.metadata);
    await harness.advanceMinutes(10);
    expect(harness.requestsTo("hooks").at(-1)).toContain("the copy is down");
  }));

test("webhook payloads and the stored state keep the legacy key for the severity", () =>
  withHarness(async (harness) => {
    await harness.setSettings(settings);
    harness.startLeader();
    harness.findings = [nodeNotReady];
    await harness.advanceMinutes(5);
    expect(harness.payloads).toMatchObject([{ version: 1, alerts: [{ severity: "high", gravity: "high" }] }]);
    const { data } = await harness.cluster.client.get(configMapKind, alertsObjectRef);
    const [alert] = JSON.parse(data?.["state.json"] ?? "{}").alerts;
    expect(Object.keys(alert).sort()).toEqual([
      "command",
      "finding",
      "gravity",
      "id",
      "key",
      "risk",
      "sinceMs",
      "told",
    ]);
    // `told` records when each target was last notified.
    expect(Object.values(alert.told)[0]).toEqual({ atMs: expect.any(Number), gravity: "high" });
  }));

test("retries an unreachable target without delaying the other targets", () =>
  withHarness(async (harness) => {
    await harness.setSettings(settings);
    harness.startLeader();
    harness.unreachable.add("hooks.example.com");
    harness.findings = [nodeNotReady];
    await harness.advanceMinutes(60);
    expect(harness.mails).toHaveLength(1);
    expect(await harness.reportedProblem()).toBe("webhook at hooks.example.com: hooks.example.com does not respond");
    const events = harness.cluster.api.stored(eventKind).map(({ reason, count }) => [reason, count]);
    expect(events).toEqual([["AlertNotSent", 1]]);
    // The first delivery fails after three minutes. After ten more minutes of failures, the loop deliberately stops its
    // heartbeats to alive.example.com, so that the external monitor raises an alarm.
    const heartbeatCount = harness.requestsTo("alive").length;
    expect(heartbeatCount).toBeGreaterThanOrEqual(2);
    expect(heartbeatCount).toBeLessThanOrEqual(4);
    harness.unreachable.clear();
    await harness.advanceMinutes(20);
    expect(harness.requestsTo("hooks")).toEqual(["hooks.example.com harbour: the node n2 is not ready"]);
    expect(await harness.reportedProblem()).toBeUndefined();
    expect(harness.requestsTo("alive").length).toBeGreaterThan(heartbeatCount);
    expect(harness.mails).toHaveLength(1);
  }));

test("a healthy cluster sends heartbeats on schedule, and writes nothing", () =>
  withHarness(async (harness) => {
    await harness.setSettings(settings);
    harness.startLeader();
    await harness.advanceMinutes(1);
    const version = (await harness.cluster.client.get(configMapKind, alertsObjectRef)).metadata.resourceVersion;
    await harness.advanceMinutes(60);
    expect(harness.requestsTo("alive")).toHaveLength(13);
    expect((await harness.cluster.client.get(configMapKind, alertsObjectRef)).metadata.resourceVersion).toBe(version);
  }));

test("invalid settings are reported in an event and in the ConfigMap until they are fixed", () =>
  withHarness(async (harness) => {
    harness.startLeader();
    await harness.advanceMinutes(1);
    await harness.setSettings("to: [{ntfy: https://ntfy.sh}]");
    await harness.advanceMinutes(10);
    const problem = "invalid alert settings: to[0].ntfy: must end with the topic, as in https://ntfy.sh/TOPIC";
    expect(await harness.reportedProblem()).toBe(problem);
    const events = harness.cluster.api.stored(eventKind).map(({ reason, message, count }) => [reason, message, count]);
    expect(events).toEqual([["AlertsMisconfigured", problem, 1]]);
    expect(harness.requests).toEqual([]);
    await harness.setSettings(settings);
    await harness.advanceMinutes(1);
    expect(await harness.reportedProblem()).toBeUndefined();
    await harness.cluster.client.delete(secretKind, alertsObjectRef);
    await harness.advanceMinutes(1);
    expect(harness.cluster.api.stored(configMapKind)).toEqual([]);
  }));

test.each(["hooks", "alive"])(
  "a request to %s.example.com that never returns does not delay other requests",
  (stuckHost) =>
    withHarness(async (harness) => {
      harness.responses.set(`${stuckHost}.example.com`, () => new Promise(() => undefined));
      await harness.setSettings(settings);
      harness.startLeader();
      harness.findings = [nodeNotReady];
      await harness.advanceMinutes(10);
      harness.findings = [];
      await harness.advanceMinutes(11);
      expect(harness.mails).toHaveLength(2);
      expect([harness.requestsTo("hooks").length, harness.requestsTo("alive").length]).toEqual(
        stuckHost === "hooks" ? [1, 5] : [2, 1],
      );
    }),
);

test("a slow target gets an alert only once, even if the problem is resolved during the delivery", () =>
  withHarness(async (harness) => {
    harness.responses.set("hooks.example.com", () =>
      sleep(harness.cluster.clock, 18_000).then(() => new Response("ok")),
    );
    await harness.setSettings("{name: harbour, wait: 5s, pause: 5s, to: [{webhook: 'https://hooks.example.com/'}]}");
    harness.startLeader();
    harness.findings = [nodeNotReady];
    while (harness.requests.length === 0) await harness.advanceMinutes(1 / 60);
    harness.findings = [];
    await harness.advanceMinutes(5);
    expect(harness.requests).toEqual([
      "hooks.example.com harbour: the node n2 is not ready",
      "hooks.example.com harbour: resolved: the node n2 is not ready",
    ]);
  }));

test("a test message is sent once and reported, even if its target is slow", () =>
  withHarness(async (harness) => {
    const { client, clock } = harness.cluster;
    harness.responses.set("hooks.example.com", () => sleep(clock, 18_000).then(() => new Response("ok")));
    await harness.setSettings(settings);
    harness.startLeader();
    await client.patch(secretKind, alertsObjectRef, "application/merge-patch+json", {
      metadata: { annotations: { [testAlertAnnotation]: "1" } },
    });
    await harness.advanceMinutes(0.5);
    const { testResult } = readReport((await client.get(configMapKind, alertsObjectRef)).data);
    expect(testResult?.results).toEqual([
      { to: "webhook at hooks.example.com" },
      { to: "mail to ops@example.com" },
      { to: "heartbeat to alive.example.com" },
    ]);
    expect(harness.requestsTo("hooks")).toHaveLength(1);
  }));

test("a target's Retry-After is honoured", () =>
  withHarness(async (harness) => {
    harness.responses.set(
      "hooks.example.com",
      async () => new Response("", { status: 429, headers: { "retry-after": "1200" } }),
    );
    await harness.setSettings(settings);
    harness.startLeader();
    harness.findings = [nodeNotReady];
    await harness.advanceMinutes(20);
    expect(harness.requestsTo("hooks")).toHaveLength(1);
    await harness.advanceMinutes(5);
    expect(harness.requestsTo("hooks")).toHaveLength(2);
  }));
