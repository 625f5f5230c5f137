/** Compares pgbench on a replicated volume and on a local-path volume of the same underlying file system. */
import { clientContainer, database } from "../../test/e2e/support/ledger.ts";
import { apply, until, untilProtected, wherry } from "../../test/e2e/support/volume_cluster.ts";
import { median } from "../stats.ts";
import { clear, medianRatio, onFirstServer, type Setup } from "./setup.ts";

export async function benchPgbench(setup: Setup): Promise<void> {
  const { one, runs, seconds, megabytes } = setup;
  const run = (name: string, command: string) => wherry(one, `exec -n shop ${name}-0 -c client -- ${command}`);
  const rateOf = async (name: string, duration: number) => {
    const output = await run(name, `pgbench -n -c 4 -T ${duration}`);
    await run(name, "psql -c checkpoint");
    return Number(/^tps = ([\d.]+)/m.exec(output)?.[1]);
  };
  const plain: number[] = [];
  const pooled: number[] = [];
  await onFirstServer(setup, async () => {
    const clients = [clientContainer("client", "sleep 86400")];
    await apply(one, [database("plain", "local-path", clients), database("pooled", "replicated", clients)]);
    const scale = Math.min(10, Math.ceil(megabytes / 100));
    for (const name of ["plain", "pooled"]) await until(name, () => run(name, `pgbench -i -q -s ${scale}`));
    for (const name of ["plain", "pooled"]) await run(name, "psql -c checkpoint");
    for (let round = 0; round < runs; round++) {
      plain.push(await rateOf("plain", seconds));
      pooled.push(await rateOf("pooled", seconds));
    }
  });
  await untilProtected(one, "data-pooled-0");
  const copied = await rateOf("pooled", 2 * seconds);
  setup.report("pgbench", [
    { name: `local-path, median of ${runs}`, value: median(plain), unit: "tps" },
    { name: "pool, without a standby", value: median(pooled), unit: "tps" },
    { name: "  ratio, round by round", value: medianRatio(pooled, plain), unit: "", against: "aim 0.6" },
    { name: "pool, with a standby on the same disk, one run", value: copied, unit: "tps" },
    { name: "  ratio", value: copied / median(plain), unit: "" },
  ]);
  await clear(setup);
}
