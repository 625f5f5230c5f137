/** Chooses the files of the quick run, which must stay under five minutes on two cores. The full run has all files. */
import type { TestFile } from "./test_files.ts";
import { secondsOf } from "./times.ts";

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

const maxUnitSeconds = 10;

export const isQuick = (file: TestFile): boolean =>
  file.kind === "sim"
    ? quickSimulations.includes(file.path)
    : file.kind === "unit" && secondsOf(file) <= maxUnitSeconds;
