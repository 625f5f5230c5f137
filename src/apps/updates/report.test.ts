import { expect, test } from "bun:test";
import { updatesAnnotation } from "../../wherry_api/deploy/updates.ts";
import { fixedVersionsText } from "../deploy/policy/fixed_versions.ts";
import { releasesKey } from "../model/record/keys.ts";
import { entryAfter } from "./outcome.ts";
import { updateReports } from "./report.ts";

test("the notes of an update are shown for as long as its release is the current one", () => {
  const at = "2027-01-01T00:00:00Z";
  const before = { namespace: "shop", app: "shop", schedule: "@daily" };
  const entry = { ...before, ...entryAfter(before, { type: "updated", images: [], notes: ["a", "b", "a"] }, [], at) };
  const namespace = { metadata: { name: "shop", annotations: { [updatesAnnotation]: JSON.stringify([entry]) } } };
  const summaryAfter = (via: string) => {
    const releases = [{ number: 2, at, user: "", via, outcome: "deployed", images: [], changes: [] }];
    const metadata = { namespace: "shop", name: "wherry-project.shop" };
    const records = [{ metadata, data: { [releasesKey]: JSON.stringify(releases) } }];
    return updateReports([namespace], records, Date.parse(at))[0]?.summary;
  };
  expect(summaryAfter("auto-update")).toEndWith("ago; note: a; note: b");
  expect(summaryAfter("cli")).toEndWith("ago");
});

test("only a digest or a full version counts as fixed", () => {
  const fixed = ["app:6.1.5", "app:v6.1.5-alpine", "postgres:17.2", `app:6@sha256:${"a".repeat(64)}`];
  const moving = ["app", "app:6.1", "postgres:17", "redis:8-alpine3.22", "127.0.0.1:5000/app:1", "a:1/1.2.3"];
  expect([...fixed, ...moving].filter((image) => fixedVersionsText([image]))).toEqual(fixed);
});
