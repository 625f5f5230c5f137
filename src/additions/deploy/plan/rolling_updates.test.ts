import { expect, test } from "bun:test";
import type { Bundle } from "../bundle.ts";
import { observe } from "../record/observe.ts";
import { containersOf } from "../record/workloads.ts";
import { Cluster } from "./cluster.test_support.ts";
import { usesRollingUpdate, withRollingUpdates } from "./rolling_updates.ts";

const portAndVolume = 'expose: [80], volumes: ["data:/data"]';

// The columns are: the title, the service's Compose fields, the bundle options, whether a startup probe is expected,
// and whether a rolling update is expected. `wherry deploy` sets the bundle option `overlapsVersions` to request
// rolling updates.
test.each<[string, string, Partial<Bundle>, boolean, boolean]>([
  ["compose up does not probe a port that may be closed", "expose: [9229]", {}, false, false],
  ["compose up probes a port that is known to be open", "expose: [80]", { listeningWorkloads: ["web"] }, true, true],
  ["compose up does not probe a service with a volume", portAndVolume, {}, false, false],
  [
    "wherry deploy probes a service with a volume, but does not use a rolling update",
    portAndVolume,
    { overlapsVersions: true },
    true,
    false,
  ],
])("for a service that is built from source: %s", async (_, fields, bundleFields, hasProbe, isRolling) => {
  const cluster = new Cluster();
  const version = { services: `web: {build: ., ${fields}}`, images: { web: { image: "wherry.invalid/shop/web:1" } } };
  const bundle = { ...(await cluster.bundle(version)), ...bundleFields };
  const { manifests } = withRollingUpdates(await observe(cluster.api, bundle), bundle);
  const containers = manifests.flatMap(({ object }) => containersOf(object));
  expect(containers.map(({ startupProbe }) => startupProbe !== undefined)).toEqual([hasProbe]);
  expect(manifests.some(usesRollingUpdate)).toBe(isRolling);
});
