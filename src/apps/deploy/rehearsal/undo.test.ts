import { expect, test } from "bun:test";
import type { CreatedFork } from "../../../wherry_api/storage/fork_api.ts";
import { Cluster, service } from "../../check/cluster.test_support.ts";
import { requireConsistentBackup } from "./undo.ts";

test("a volume that changed during its backup stops a rehearsed deploy, but not an upgrade", async () => {
  const bundle = await new Cluster().bundle({ services: service("db", "") });
  const sizes = { savedBytes: 1, restoredBytes: 1, earlierBytes: 1 };
  const volumes = [{ id: "data", claim: "data", name: "volume shop/data", isConsistent: false, ...sizes }];
  const fork: CreatedFork = { name: "copy", usesLiveObjects: true, urls: [], warnings: [], volumes };
  const check = (isUpgrade: boolean) => requireConsistentBackup({}, fork, bundle, [], isUpgrade);
  await expect(check(false)).rejects.toThrow("changed while it was backed up");
  await expect(check(true)).resolves.toBeUndefined();
});
