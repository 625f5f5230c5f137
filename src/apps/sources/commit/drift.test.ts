import { expect, test } from "bun:test";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { type Manifest, refOf } from "../../model/objects/manifest.ts";
import { driftOf } from "./drift.ts";

function manifest(kind: AnyKind, fields: object): Manifest {
  const object = { kind: kind.kind, ...fields };
  return { kind, namespace: "shop", name: "app", source: "app.yaml", object, originalObject: object };
}
const secret = manifest(secretKind, { stringData: { TOKEN: "x" } });
function app(spec: object = {}, container: object = {}): Manifest {
  const containers = [{ name: "main", envFrom: [{ secretRef: { name: "app" } }], ...container }];
  return manifest(deploymentKind, { spec: { ...spec, template: { spec: { containers } } } });
}

function drift(inGit: Manifest, live: Manifest | undefined) {
  const ref = refOf(inGit);
  const bundle = { namespace: "shop", manifests: [secret, inGit], notes: [], services: [], declared: [] };
  const changes = [{ object: ref, action: live ? "unchanged" : "create", fields: [] } as const];
  return driftOf("shop", bundle, changes, live ? [{ ref, object: live.object }] : []).drift;
}

test.each([
  [
    "an env entry that overrides envFrom",
    app({}, { env: [{ name: "TOKEN", value: "y" }] }),
    "set env deployment/app -c main TOKEN-",
  ],
  ["a command", app({}, { command: ["sleep"] }), "/spec/template/spec/containers/0/command"],
  ["a deletion", undefined, "source sync shop"],
  ["no replicas", app({ replicas: 0 }), "scale deployment/app --replicas=1"],
])("reports a manual change as drift, with a command that undoes it: %s", (_, live, command) => {
  expect(drift(app(), live)).toMatchObject([{ override: { command: expect.stringContaining(command) } }]);
});

test("ignores added settings that do not conflict with Git", () => {
  expect(drift(app(), app({ replicas: 3 }, { env: [{ name: "DEBUG", value: "1" }] }))).toEqual([]);
  const stopped = app({ replicas: 0 }, { env: [{ name: "TOKEN", value: "y" }] });
  expect(drift(stopped, stopped)).toEqual([]);
});

test("reports a missing Job as drift unless it has ttlSecondsAfterFinished", () => {
  expect(drift(manifest(jobKind, { spec: {} }), undefined)).toMatchObject([{ isMissing: true }]);
  expect(drift(manifest(jobKind, { spec: { ttlSecondsAfterFinished: 0 } }), undefined)).toEqual([]);
});
