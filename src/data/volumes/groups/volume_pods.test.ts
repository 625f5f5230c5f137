import { expect, test } from "bun:test";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { isMovableComposePod } from "./volume_pods.ts";

test.each([
  [{ hostPath: { path: "/etc/localtime" } }, true],
  [{ hostPath: { path: "/var/run/docker.sock" } }, true],
  [{ emptyDir: {} }, true],
  [{ hostPath: { path: "/srv/uploads" } }, false],
  [{ persistentVolumeClaim: { claimName: "data" } }, false],
])("whether a service with the volume %j can leave a lost node: %p", (volume, expected) => {
  const metadata = { labels: { [composeProjectLabel]: "shop" }, ownerReferences: [{ kind: "ReplicaSet" }] };
  expect(isMovableComposePod({ metadata, spec: { volumes: [volume] } } as never)).toBe(expected);
});
