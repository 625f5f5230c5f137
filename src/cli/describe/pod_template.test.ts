import { expect, test } from "bun:test";
import { settingLines } from "./pod_template.ts";

test("envFrom has one heading, also directly after the limits", () => {
  const envFrom = [{ secretRef: { name: "a" } }, { secretRef: { name: "b" } }];
  expect(settingLines({ name: "web", resources: { limits: { cpu: "1" } }, envFrom }, "").slice(2, 5)).toEqual([
    "Environment Variables from:",
    "  a\tSecret\tOptional: false",
    "  b\tSecret\tOptional: false",
  ]);
});
