import { expect, test } from "bun:test";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { type ContainerSettings, composeSettingsAnnotation } from "../../wherry_api/deploy/compose_settings.ts";
import { withComposeSettings } from "./compose.ts";
import { containerConfig } from "./config.ts";

function buildConfig(
  settings: ContainerSettings,
  volumes: PodSpec["volumes"] = [],
  { imageUser = "", runAsNonRoot = false, readOnly = false } = {},
) {
  const volumeMounts = volumes.map(({ name }) => ({ name, mountPath: `/${name}` }));
  const mounts = volumeMounts.map(({ mountPath }) => ({ hostPath: "/host", containerPath: mountPath, readOnly }));
  const container = { name: "app", image: "app", volumeMounts, securityContext: { runAsNonRoot } };
  const annotations = { [composeSettingsAnnotation]: JSON.stringify({ containers: { app: settings } }) };
  const pod: Observed<Pod> = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "app", uid: "1", resourceVersion: "1", creationTimestamp: "2026-01-01T00:00:00Z", annotations },
    spec: { containers: [container], volumes },
    status: {},
  };
  const baseConfig = containerConfig({
    pod,
    container,
    attempt: 0,
    env: [],
    mounts,
    devices: [],
    nodeMemoryBytes: 1,
    seccompProfileRoot: "",
    seccompDefault: true,
    imageUser: settings.user ?? imageUser,
    overrides: settings,
    accounts: { passwd: "", group: "" },
    hasAppArmor: false,
  });
  const image = { id: "1", tags: [], sizeBytes: 1, user: "" };
  return withComposeSettings(baseConfig, { pod, container, image, isEmptyVolume: () => true });
}

test("raised ulimits, GPUs and device rules require a hostPath volume in the pod", () => {
  const ulimits = [{ name: "nofile", soft: 65_536, hard: 65_536 }];
  expect(buildConfig({ ulimits })).toMatchObject({ ulimits });
  const privilegedSettings: ContainerSettings[] = [
    { ulimits: [{ name: "memlock", soft: -1, hard: -1 }] },
    { ulimits: [{ name: "rtprio", soft: 0, hard: 99 }] },
    { deviceRequests: [{ count: -1, capabilities: ["gpu"] }] },
    { deviceCgroupRules: ["b 8:* rwm"] },
  ];
  for (const settings of privilegedSettings) {
    expect(() => buildConfig(settings)).toThrow("hostPath");
    expect(buildConfig(settings, [{ name: "v", hostPath: { path: "/dev/null" } }])).toMatchObject(settings);
  }
});

test("runAsNonRoot rejects a user that could be root, from either the Compose settings or the image", () => {
  const runAsNonRoot = true;
  for (const user of ["0", "00", "00:5", "root", "+0", "-0", "0x0", " 0", "4294967296", `1${"0".repeat(21)}`]) {
    expect(() => buildConfig({ user }, [], { runAsNonRoot })).toThrow("runAsNonRoot");
    expect(() => buildConfig({}, [], { runAsNonRoot, imageUser: user })).toThrow("runAsNonRoot");
  }
  expect(buildConfig({}, [], { runAsNonRoot, imageUser: "01000" }).security.runAsUser).toBe(1000);
});

test("Compose settings cannot override a volume's sizeLimit or a read-only mount", () => {
  const memoryVolumes = [{ name: "v", emptyDir: { medium: "Memory", sizeLimit: "1Mi" } }];
  const tmpfs = { "/v": ["rw", "size=100%", "exec"] };
  expect(buildConfig({ tmpfs }, memoryVolumes, { readOnly: true }).mounts[0]?.tmpfs).toEqual([
    "exec",
    "ro",
    "size=1048576",
  ]);
  const hostPathVolumes = [{ name: "v", hostPath: { path: "/host" } }];
  const isFilledFromImage = (readOnly: boolean) =>
    buildConfig({ fill: ["/v"] }, hostPathVolumes, { readOnly }).mounts[0]?.fillFromImage;
  expect([isFilledFromImage(false), isFilledFromImage(true)]).toEqual([true, undefined]);
});
