import { expect, test } from "bun:test";
import { type ContainerSettings, composeSettingsAnnotation } from "../../../wherry_api/deploy/compose_settings.ts";
import { type Level, violationsOf } from "./standards.ts";

/**
 * Checks a pod that has Docker Compose `settings` in an annotation, and returns the reasons of its Pod Security
 * violations.
 */
function violationReasons(level: Level, settings: ContainerSettings, securityOverrides = {}): string[] {
  const securityContext = { allowPrivilegeEscalation: false, capabilities: { drop: ["ALL"] }, ...securityOverrides };
  const spec = {
    securityContext: { runAsNonRoot: true, seccompProfile: { type: "RuntimeDefault" } },
    containers: [],
    initContainers: [{ name: "app", securityContext }],
  };
  const annotations = { [composeSettingsAnnotation]: JSON.stringify({ containers: { app: settings } }) };
  return violationsOf({ level, minor: "latest" }, { annotations, spec }).map(({ reason }) => reason);
}

test("the restricted level rejects every spelling of root in Compose's user setting, unless runAsUser overrides it", () => {
  for (const user of ["0", "00", "000:1000", "root", "root:staff", "", ":5"]) {
    expect([user, violationReasons("restricted", { user })]).toEqual([user, ["root user"]]);
    expect([
      ...violationReasons("baseline", { user }),
      ...violationReasons("restricted", { user }, { runAsUser: 5 }),
    ]).toEqual([]);
  }
  for (const user of ["1000", "010", "1000:0"]) expect(violationReasons("restricted", { user })).toEqual([]);
});

test("the baseline and restricted levels reject raised ulimits and device access", () => {
  for (const level of ["baseline", "restricted"] as const) {
    expect(violationReasons(level, { deviceCgroupRules: ["b 8:* rwm"] })).toEqual(["raised ulimits or devices"]);
    expect(violationReasons(level, { ulimits: [{ name: "rtprio", soft: 1, hard: 1 }] })).toEqual([
      "raised ulimits or devices",
    ]);
    expect(violationReasons(level, { ulimits: [{ name: "nofile", soft: 1024, hard: 1024 }] })).toEqual([]);
  }
});
