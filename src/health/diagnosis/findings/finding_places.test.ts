import { expect, test } from "bun:test";
import type { Finding } from "../finding.ts";
import { clusterChecks, emptySnapshot } from "./cluster_findings.ts";
import { type FindingId, findingCatalog } from "./finding_catalog.ts";
import { type FindingsFor, findingPlaces, findingsShownIn, isShownIn } from "./finding_places.ts";

const findings = (...ids: FindingId[]): Finding[] =>
  ids.map((id) => ({ id, severity: "medium", finding: "", risk: "", command: "", autoFixable: false }));

// The type of a row's IDs ensures the reverse.
test("every finding of the catalog has a row that shows it somewhere", () => {
  const shown = new Set<string>(Object.values(findingPlaces).flatMap(({ ids, shownIn }) => (shownIn[0] ? ids : [])));
  const ids = Object.values(findingCatalog).flatMap((entries) => Object.keys(entries));
  expect(ids.filter((id) => !shown.has(id))).toEqual([]);
});

test("a place gets only the checks and the findings that the table gives it, in its own order", () => {
  const found = {
    ...clusterChecks(emptySnapshot),
    pods: findings("PodFails"),
    manifests: findings("ManifestsDiffer", "ManifestFails"),
    appAlerts: findings("AppDown"),
    releases: [],
    passwordChanges: [],
    updates: [],
    sources: [],
    disks: [],
    continuousBackups: [],
    drills: [],
    failovers: [],
    relay: [],
  };
  expect(findingsShownIn("alerts", found).map(({ id }) => id)).toEqual(["ManifestFails", "AppDown"]);
});

test("a place that lacks one of its checks does not compile", () => {
  // @ts-expect-error: the table also gives `sources`, and others, to this place.
  const found: FindingsFor<"appStatus"> = { apps: findings("AppDown") };
  expect(findingsShownIn("appStatus", found)).toHaveLength(1);
});

test.each<[FindingId, string]>([
  ["SourceFails", "status appStatus doctor alerts console"],
  ["AppDown", "status appStatus doctor alerts console"],
  ["AppUnreachable", "alerts"],
  ["DiskFills", "status doctor console"],
  ["FailedOver", "status alerts console"],
  ["ReleaseRolledBack", "status appStatus alerts console"],
  ["DockerAway", "doctor"],
])("%s is shown in: %s", (id, expected) => {
  const places = ["status", "appStatus", "doctor", "alerts", "console"] as const;
  expect(places.filter((place) => isShownIn(place, id)).join(" ")).toBe(expected);
});

test("the empty snapshot has no findings", () => {
  expect(Object.values(clusterChecks(emptySnapshot)).flat()).toEqual([]);
});
