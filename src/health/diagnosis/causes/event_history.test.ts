import { expect, test } from "bun:test";
import { crashReason, lastLinesAnnotation } from "../../../wherry_api/cluster/event_history.ts";
import type { Observation } from "../observation.ts";
import { pastLogLines } from "./event_history.ts";

const crashOf = (name: string) => ({
  metadata: { annotations: { [lastLinesAnnotation]: `the log of ${name}` } },
  reason: crashReason,
  involvedObject: { name },
});

function quoted(presentHashes: string[]) {
  const observation = {
    subject: { kind: "Deployment", name: "web" },
    claims: [],
    pods: presentHashes.map((hash) => ({
      metadata: { name: `web-${hash}-zzzzz`, labels: { "pod-template-hash": hash } },
    })),
    pastEvents: [crashOf("web-bbbbbbbbb-ccccc"), crashOf("web-ddddddddd-ccccc")],
  };
  return pastLogLines(observation as unknown as Observation, []).map(({ pod }) => pod);
}

test("only the crashes of a version that still has pods are quoted, or all if none has", () => {
  expect(quoted(["bbbbbbbbb"])).toEqual(["web-bbbbbbbbb-ccccc"]);
  expect(quoted(["fffffffff"])).toEqual([]);
  expect(quoted([])).toHaveLength(2);
});
