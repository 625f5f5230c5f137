/** Decides which part runs each test file. */
import type { Part } from "./options.ts";
import { isQuick } from "./quick_files.ts";
import type { TestFile } from "./test_files.ts";

const endToEnd = (...names: string[]) => names.map((name) => `test/e2e/${name}.test.ts`);

/** The end-to-end files of a run without a part. */
export const journeys = endToEnd("first_restore", "three_nodes", "walkthrough");

/** These files test the packages, or combine features that other files test one by one. */
export const releaseSuite = endToEnd(
  "application",
  "backup_guide",
  "console_journey",
  "deploy_sequences",
  "k3s_manifests",
  "packages",
  "push_journey",
  "shop",
  "systemd",
  "tutorial",
  "verdicts",
  "volume_sequences",
);

/** CI leaves out these files. Each is listed with a file that tests the same feature in CI. */
export const slowFiles: Readonly<Record<string, string>> = {
  "test/client_go/client_go.test.ts": "test/e2e/every_kind.test.ts",
  "test/e2e/compose_differential.test.ts": "test/e2e/compose_commands.test.ts",
  "test/e2e/compose_semantics.test.ts": "test/e2e/compose.test.ts",
  "test/e2e/console_deploy.test.ts": "src/sim/scenarios/releases/console_releases.test.ts",
  "test/e2e/console_edits.test.ts": "test/e2e/console.test.ts",
  "test/e2e/console_saved_data.test.ts": "test/e2e/saved_files.test.ts",
  "test/e2e/console_settings.test.ts": "src/sim/scenarios/releases/saved_settings.test.ts",
  "test/e2e/console_sources.test.ts": "test/e2e/sources.test.ts",
  "test/e2e/csi.test.ts": "src/sim/scenarios/driver_volumes.test.ts",
  "test/e2e/diagnosis.test.ts": "src/sim/scenarios/verdict.test.ts",
  "test/e2e/docker_stores.test.ts": "src/node/docker/real/runtime.test.ts",
  "test/e2e/etcdctl.test.ts": "test/e2e/etcd_differential.test.ts",
  "test/e2e/extensions.test.ts": "src/api/admission/webhooks.test.ts",
  "test/e2e/older_upgrade.test.ts": "test/e2e/upgrade.test.ts",
  "test/e2e/rolling_update.test.ts": "test/e2e/ingress.test.ts",
  "test/e2e/store_faults.test.ts": "src/sim/workloads/store/store_workload.test.ts",
  "test/e2e/workers.test.ts": "src/sim/scenarios/agents.test.ts",
};

/** The part that runs a file, apart from its slow tests. */
function partOf({ path, kind }: TestFile): Part {
  if (releaseSuite.includes(path)) return "release";
  if (path in slowFiles) return "slow";
  return kind === "soak" ? "unit" : kind;
}

/** Whether a run without a part runs all of the file that CI needs. Any simulation may use fewer seeds there. */
function isCompleteInDefaultRun(file: TestFile): boolean {
  if (file.kind === "unit") return isQuick(file) && !file.isCutByQuickRun;
  return file.kind === "soak" || journeys.includes(file.path);
}

/**
 * The files that the parts run, apart from `quick`. `slow` runs a whole file, because its slow tests may need the
 * others.
 */
export function selectFiles(files: readonly TestFile[], parts: ReadonlySet<Part>): TestFile[] {
  const isSlow = (file: TestFile) => file.hasSlowTests && partOf(file) !== "release";
  return files.filter((file) => {
    if (parts.has("slow") && isSlow(file)) return true;
    if (parts.has("journeys") && journeys.includes(file.path)) return true;
    return parts.has(partOf(file)) && !(parts.has("rest") && isCompleteInDefaultRun(file));
  });
}

export const leavesOutSlowTests = (file: TestFile, parts: ReadonlySet<Part>): boolean =>
  file.hasSlowTests && !parts.has("slow") && partOf(file) !== "release";

/** These install packages or build images from them, so they cannot run in a sandbox. CI runs none of them. */
export const usesRegistries = endToEnd("packages", "systemd", "tutorial");
