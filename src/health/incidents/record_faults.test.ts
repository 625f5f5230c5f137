import { expect, test } from "bun:test";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { HistoryEvent } from "../history/history_event.ts";
import { incidentOf, keyOfEntry } from "../history/incident_entries.ts";
import { recordContainerFault } from "./record_faults.ts";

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
    await recordContainerFault(store, podOf(`web-${minute % 7}`), "web", minute * 300_000, { exitCode: 1 });
  await recordContainerFault(store, podOf("web-0"), "web", 0);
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
  await recordContainerFault(store, pod, "web", 0, { exitCode: 100 });
  expect(entries).toHaveLength(count);
});
