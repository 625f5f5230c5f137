/** Compares the idle memory of a replicated volume that is armed for failover with that of a local volume. */
import type { DockerInNamespace } from "../../test/e2e/support/docker_in_namespace.ts";
import { procFile } from "../../test/e2e/support/host_processes.ts";
import { failoverClass } from "../../test/e2e/support/ledger.ts";
import { executable } from "../../test/e2e/support/node_under_test.ts";
import { apply, untilArmed } from "../../test/e2e/support/volume_cluster.ts";
import { median, processesOf, proportionalSetSize, residentSetSize } from "../stats.ts";
import { clear, type Setup, startIdlePod } from "./setup.ts";

const guardsOf = (host: DockerInNamespace) =>
  host.processes().filter((pid) => procFile(pid, "cmdline").includes("/guard.sh\0"));

const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);

/** The median of five samples, in MB. */
async function megabytesOf(host: DockerInNamespace): Promise<number> {
  const samples: number[] = [];
  for (let sample = 0; sample < 5; sample++) {
    const own = processesOf(executable, host.directory).map(proportionalSetSize);
    samples.push(sum([...own, ...guardsOf(host).map(residentSetSize)]) / 1e6);
    await Bun.sleep(500);
  }
  return median(samples);
}

export async function benchMemory(setup: Setup): Promise<void> {
  const { one, two, restSeconds } = setup;
  const atRest = async () => {
    await Bun.sleep(restSeconds * 1000);
    return Promise.all([megabytesOf(one), megabytesOf(two)]);
  };
  await startIdlePod(setup, "local", "local-path");
  const [holderBefore, standbyBefore] = await atRest();
  await clear(setup);
  await apply(one, [failoverClass]);
  await startIdlePod(setup, "armed", failoverClass.metadata.name);
  await untilArmed(one, "armed");
  const [holder, standby] = await atRest();
  setup.report("memory at rest", [
    { name: "first server, with a local-path volume", value: holderBefore, unit: "MB" },
    { name: "more as the holder", value: holder - holderBefore, unit: "MB", against: "aim 30" },
    { name: "  of which the guard", value: sum(guardsOf(one).map(residentSetSize)) / 1e6, unit: "MB" },
    { name: "second server, without a volume", value: standbyBefore, unit: "MB" },
    { name: "more as the standby", value: standby - standbyBefore, unit: "MB", against: "aim 30" },
  ]);
  await clear(setup);
}
