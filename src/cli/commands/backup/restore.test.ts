import { expect, test } from "bun:test";
import { releaseLabel } from "../../../apps/model/releases/content.ts";
import { changedSecretText } from "../../../data/volumes/restore/restore_namespace.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { parsePointInTime } from "../../backup/restore_source.ts";
import { wherry } from "../../cluster.test_support.ts";

test.each([
  ["--in-place", "it requires --namespace or --volume"],
  ["-n shop --data-dir /srv", "--namespace and --data-dir cannot be used together"],
  ["-n shop --timeout 1m", "--timeout requires --in-place"],
  ["-n shop --path a", "it requires --volume"],
  ["--volume data --path a/../../b", "inside the volume"],
  ["--volume data --no-volumes", "--no-volumes and --volume cannot be used together"],
  ["--volume data --dump db-0", "--dump and --volume cannot be used together"],
  ["-n shop --new-name Shop", '--new-name "Shop" is invalid'],
  ["--at 2026-02-30", "It must be a time"],
  ["--at yesterday", "It must be a time"],
])("wherry restore SOURCE %s is a usage error", async (flags, message) => {
  const result = await wherry(["restore", "/backups", ...flags.split(" ")], { respond: () => ({}) });
  expect(result.code).toBe(2);
  expect(JSON.stringify(result)).toContain(JSON.stringify(message).slice(1, -1));
});

test("--at accepts a time, a date or an age, and defaults to UTC", () => {
  const at = (text: string) => new Date(parsePointInTime(text, Date.parse("2026-11-23T12:00:00Z"))).toISOString();
  expect(["2026-11-20 08:30", "2026-11-20T08:30:00+01:00", "2026-11-20", "1h30m", "2d"].map(at)).toEqual([
    "2026-11-20T08:30:00.000Z",
    "2026-11-20T07:30:00.000Z",
    "2026-11-20T23:59:59.000Z",
    "2026-11-23T10:30:00.000Z",
    "2026-11-21T12:00:00.000Z",
  ]);
  for (const text of ["08:30:01.654278+00", "09:30:01.654+01", "08:30:01.654 UTC", "14:00:01.654 +0530"])
    expect(at(`2026-11-20 ${text}`)).toBe("2026-11-20T08:30:01.654Z");
});

test.each([
  [{}, /^WARNING: secrets.a has changed.*delete it/],
  [{ [composeProjectLabel]: "shop" }, /^note: shop keeps its current settings.*wherry rollback shop$/],
  [{ [releaseLabel]: "shop" }, /^$/],
])("a changed Secret with the labels %j gets advice that fits", (labels, text) => {
  const object = { apiVersion: "v1", kind: "Secret", metadata: { name: "a", namespace: "shop", labels } };
  expect(changedSecretText({ plural: "secrets", object }) ?? "").toMatch(text);
});
