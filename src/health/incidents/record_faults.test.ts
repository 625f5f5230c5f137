import { expect, test } from "bun:test";
import type { Client } from "../../client/client.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ceilingAnnotation, exemptAnnotation } from "../../wherry_api/node/memory_ceiling.ts";
import type { HistoryEvent } from "../history/history_event.ts";
import { incidentOf, keyOfEntry } from "../history/incident_entries.ts";
import { recordContainerFault } from "./record_faults.ts";

const nodes = [
  { metadata: { name: "n1", annotations: { [ceilingAnnotation]: "2000000000", [exemptAnnotation]: "shop/large" } } },
  { metadata: { name: "without-swap" } },
];
const client = { list: async () => ({ items: nodes }) } as unknown as Client;

test("a crash loop is one incident across pods, and another cause or a later crash is one of its own", async () => {
  const entries = new Map<string, HistoryEvent>();
  const store = {
    lastEnded: async (key: string) => [...entries.values()].findLast((one) => keyOfEntry(one) === key),
    end: async (entry: HistoryEvent) => void entries.set(entry.uid, entry),
  };
  const podOf = (name: string) =>
    ({
      metadata: { namespace: "shop", name, ownerReferences: [{ kind: "DaemonSet", name: "web", controller: true }] },
      spec: { nodeName: "n1", containers: [{ name: "web", resources: { limits: { memory: "64Mi" } } }] },
    }) as unknown as Observed<Pod>;
  const minutes = [...Array(100).keys(), 99, 200];
  for (const minute of minutes)
    await recordContainerFault({ incidents: store, client }, podOf(`web-${minute % 7}`), "web", minute * 300_000, {
      exitCode: 1,
    });
  await recordContainerFault({ incidents: store, client }, podOf("web-0"), "web", 0);
  expect([...entries.values()].map(incidentOf).map(({ text, count }) => [text, count])).toEqual([
    ["web crashed with exit code 1", 100],
    ["web crashed with exit code 1", undefined],
    ["a process of web, which has a limit of 64Mi, was killed for lack of memory", undefined],
  ]);
});

test.each([
  [{ labels: { "wherry.io/helper": "true" } }, 0],
  [{ labels: { "compose.wherry.io/one-off": "web" } }, 0],
  [{ labels: { "compose.wherry.io/scheduled-for": "web" } }, 0],
  [{ annotations: { "wherry.io/release-command": "true" } }, 0],
  [{}, 1],
])("the exit of a pod with %j makes %d crashes of the app", async (marks, count) => {
  const entries: HistoryEvent[] = [];
  const store = { lastEnded: async () => undefined, end: async (entry: HistoryEvent) => void entries.push(entry) };
  const pod = { metadata: { name: "web", ...marks }, spec: { containers: [] } } as unknown as Observed<Pod>;
  await recordContainerFault({ incidents: store, client }, pod, "web", 0, { exitCode: 100 });
  expect(entries).toHaveLength(count);
});

test.each([
  ["web", "n1", { exitCode: 137, reason: "OOMKilled" }, /^web was killed .*ceiling.*2\.0 GB.*--memory/],
  ["web", "n1", undefined, /^a process of web was killed .*ceiling.*--memory/],
  ["limited", "n1", undefined, /lack of memory\. --memory/],
  ["limited", "n1", { exitCode: 134 }, /it aborted$/],
  ["limited", "n1", { exitCode: 3 }, /code 3$/],
  ["node", "n1", { exitCode: 3 }, /code 3$/],
  ["node", "n1", { exitCode: 134 }, /aborted, perhaps at its limit of 256M, which --memory sets$/],
  ["web", "n1", { exitCode: 134 }, /it aborted$/],
  ["large", "n1", undefined, /lack of memory$/],
  ["web", "without-swap", undefined, /lack of memory$/],
])("a kill of %s on %s names the ceiling only if the service has one", async (name, nodeName, exit, text) => {
  const entries: HistoryEvent[] = [];
  const store = { lastEnded: async () => undefined, end: async (entry: HistoryEvent) => void entries.push(entry) };
  const annotations = { "wherry.io/memory-setting": "limited,node" };
  const env = name === "node" ? [{ name: "NODE_OPTIONS", value: "--max-old-space-size=160" }] : [];
  const resources = /limited|node/.test(name) ? { limits: { memory: "256Mi" } } : {};
  const metadata = { namespace: "shop", name, labels: { "compose.wherry.io/project": "shop" }, annotations };
  const pod = { metadata, spec: { nodeName, containers: [{ name, resources, env }] } } as unknown as Observed<Pod>;
  await recordContainerFault({ incidents: store, client }, pod, name, 0, exit);
  expect(entries.map(incidentOf)[0]?.text).toMatch(text);
});
