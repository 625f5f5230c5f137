import { expect, test } from "bun:test";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { VirtualClock } from "../../../sim/clock.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { releaseClaim } from "./deletion.ts";

/** Releases a claim from one of its two owners, and returns the remaining owners or the error. */
async function release({ conflicts = 0, restorations = 0 }): Promise<unknown> {
  let metadata = { ownerReferences: [{ uid: "owner" }, { uid: "other" }] };
  const json = async ({ method, body }: { method: string; body: { metadata: typeof metadata } }) => {
    if (method === "PATCH" && conflicts-- > 0) throw new StatusError(409, "Conflict", "the claim has changed");
    if (method === "PATCH" && restorations-- <= 0) metadata = body.metadata;
    return { metadata };
  };
  const clock = new VirtualClock();
  // Safe cast: a release uses only these.
  const context = { api: { json }, clock } as unknown as DeployContext;
  const claim = { kind: persistentVolumeClaimKind, namespace: "shop", name: "data" };
  const owner = { kind: podKind, namespace: "shop", name: "db", object: { metadata: { uid: "owner" } } };
  const outcome = releaseClaim(context, claim, [owner]).then(() => metadata.ownerReferences, String);
  await clock.advance(10_000);
  return outcome;
}

test("a claim loses only the given owners, despite conflicts and restored references", async () => {
  expect(await release({ conflicts: 7, restorations: 2 })).toEqual([{ uid: "other" }]);
});

test("a release that cannot succeed ends with its cause", async () => {
  expect(await release({ conflicts: 100 })).toContain("the claim has changed");
  expect(await release({ restorations: 100 })).toContain("a controller keeps restoring");
});
