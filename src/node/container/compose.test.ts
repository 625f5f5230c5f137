import { expect, test } from "bun:test";
import { type ContainerSettings, composeSettingsAnnotation } from "../../kinds/core/pod/compose_settings.ts";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { withComposeSettings } from "./compose.ts";
import { containerConfig } from "./config.ts";

function configured(settings: ContainerSettings, volumes: PodSpec["volumes"] = []) {
  const container = { name: "app", image: "app" };
  const annotations = { [composeSettingsAnnotation]: JSON.stringify({ containers: { app: settings } }) };
  const pod: Observed<Pod> = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "app", uid: "1", resourceVersion: "1", creationTimestamp: "2026-01-01T00:00:00Z", annotations },
    spec: { containers: [container], volumes },
    status: {},
  };
  const plain = containerConfig({
    ...{ pod, container, attempt: 0, env: [], mounts: [], devices: [], nodeMemoryBytes: 1, profileRoot: "" },
    ...{ seccompDefault: true, imageUser: "", accounts: undefined, hasAppArmor: false },
  });
  const image = { id: "1", tags: [], sizeBytes: 1, hasRegistryDigest: false, user: "" };
  return withComposeSettings(plain, { pod, container, image, isEmpty: () => false });
}

test("the annotation alone grants no raised ulimit, GPU or device, because Pod Security does not check it", () => {
  const ulimits = [{ name: "nofile", soft: 65_536, hard: 65_536 }];
  expect(configured({ ulimits })).toMatchObject({ ulimits });
  const privileged: ContainerSettings[] = [
    { ulimits: [{ name: "memlock", soft: -1, hard: -1 }] },
    { ulimits: [{ name: "rtprio", soft: 0, hard: 99 }] },
    { deviceRequests: [{ count: -1, capabilities: ["gpu"] }] },
    { deviceCgroupRules: ["b 8:* rwm"] },
  ];
  for (const settings of privileged) {
    expect(() => configured(settings)).toThrow("hostPath");
    expect(configured(settings, [{ name: "v", hostPath: { path: "/dev/null" } }])).toMatchObject(settings);
  }
});
