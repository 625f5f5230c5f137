import { expect, test } from "bun:test";
import { drillFindings } from "../../../health/diagnosis/storage/drill_findings.ts";
import { type Drill, drillsAnnotation } from "../../../wherry_api/storage/drills.ts";
import { whyDataIsLost } from "./saved_data.ts";
import { withDrill } from "./targets.ts";

test.each([
  [5, 5, 9, true, undefined],
  [0, 0, 0, false, undefined],
  [5, 0, 0, false, "the mount came back empty, but has data in the backup"],
  [0, 0, 9, false, "the mount came back empty, but had data in an earlier backup"],
  [0, 0, 0, true, "the mount came back empty, but has data now"],
  ["failed", 9, 9, false, "the mount is not in the backup, because it broke"],
  [undefined, 0, 0, true, "the mount is not in the backup, because the backup has no volume data"],
] as const)(
  "saved %p, restored %p, earlier %p, data now %p",
  async (bytes, restoredBytes, earlierBytes, more, text) => {
    const gap = { cause: "failed", reason: "it broke" } as const;
    const entry = bytes === "failed" ? { gap } : bytes === undefined ? undefined : { snapshot: { id: "s", bytes } };
    const saved = { entry, restoredBytes, earlierBytes, hasMoreNow: async () => more };
    const item = { title: "mount", workloads: [] };
    expect(await whyDataIsLost({ ...item, coverage: { action: "save" } }, saved)).toBe(text);
    expect(await whyDataIsLost({ ...item, coverage: { action: "excluded", reason: "" } }, saved)).toBeUndefined();
  },
);

test.each(["skipped", "not-proven", "needs-outside"] as const)(
  "%s hides no success or failure, and a copy inherits none",
  (later) => {
    const drill = (result: Drill["result"], app = "shop"): Drill => ({
      namespace: "shop",
      app,
      at: "",
      result,
      durationMs: 1,
    });
    let drills = [drill("failed"), drill("passed"), drill("failed", "removed")];
    for (let count = 0; count < 9; count++) drills = withDrill(drills, drill(later), []);
    expect(drills.map(({ result }) => result)).toEqual([...Array(5).fill(later), "failed", "passed"]);
    const findingsIn = (name: string, podsIn: string) =>
      drillFindings(
        [{ metadata: { name, annotations: { [drillsAnnotation]: JSON.stringify(drills) } } }],
        [{ metadata: { namespace: podsIn } }],
      ).map(({ id }) => id);
    expect([findingsIn("shop", "shop"), findingsIn("copy", "copy"), findingsIn("shop", "")]).toEqual([
      ["DrillFailed"],
      [],
      [],
    ]);
  },
);
