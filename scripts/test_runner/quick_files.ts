/** Chooses the files of the quick run, which must stay under five minutes on two cores. The full run has all files. */
import type { TestFile } from "./test_files.ts";

/** Most simulator files take from ten seconds to minutes. Only these short ones are in the quick run. */
export const quickSimulations = [
  "src/sim/devices/disk.test.ts",
  "src/sim/devices/pool.test.ts",
  "src/sim/devices/restic.test.ts",
  "src/sim/devices/runtime.test.ts",
  "src/sim/scenarios/backup_contents.test.ts",
  "src/sim/scenarios/custom_resources.test.ts",
  "src/sim/scenarios/driver_volumes.test.ts",
  "src/sim/scenarios/node_calls.test.ts",
  "src/sim/scenarios/pod_images.test.ts",
  "src/sim/scenarios/releases/builds.test.ts",
  "src/sim/scenarios/replicated_volumes.test.ts",
  "src/sim/scenarios/restore_namespace.test.ts",
  "src/sim/scenarios/storage_migration.test.ts",
  "src/sim/scenarios/storage_protection.test.ts",
  "src/sim/scenarios/three_way_merge.test.ts",
  "src/sim/scenarios/volumes.test.ts",
  "src/sim/simulation.test.ts",
  "src/sim/workloads/access/matrix.test.ts",
  "src/sim/workloads/store/historical_reads.test.ts",
  "src/sim/workloads/store/history.test.ts",
];

/** These take over ten seconds each: they simulate a fault at every step or weeks of time, or restart whole servers. */
export const longUnitTests = [
  "src/apps/deploy/execute/execute.test.ts",
  "src/apps/deploy/route/route.test.ts",
  "src/control/ingress/certificates.test.ts",
  "src/server/api/api_failover.test.ts",
  "src/server/process/restored.test.ts",
  "src/server/process/up.test.ts",
  "src/server/process/witness.test.ts",
  "src/store/etcd/client/faults.test.ts",
  "src/store/membership/member_crash.test.ts",
  "src/store/recovery/corruption.test.ts",
  "src/store/recovery/crash.test.ts",
];

export const isQuick = ({ path, kind }: TestFile): boolean =>
  kind === "sim" ? quickSimulations.includes(path) : kind !== "e2e" && !longUnitTests.includes(path);
