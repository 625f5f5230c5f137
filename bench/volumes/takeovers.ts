/** Measures the downtime and the lost commits when a database's volume moves to another node. */
import { failoverClass, Ledger } from "../../test/e2e/support/ledger.ts";
import { apply, untilArmed, untilProtected, wherry } from "../../test/e2e/support/volume_cluster.ts";
import { median } from "../stats.ts";
import { type Setup, untilCopied } from "./setup.ts";

const claim = "data-db-0";

export async function benchTakeovers(setup: Setup, parts: ReadonlySet<string>): Promise<void> {
  const { one, megabytes } = setup;
  const ledger = new Ledger();
  try {
    await ledger.nextWriter(() => apply(one, [failoverClass, ledger.database()]));
    const fill = `dd if=/dev/urandom of=/data/filler bs=1000000 count=${megabytes} conv=fsync`;
    await wherry(one, `exec -n shop db-0 -c postgres -- ${fill}`);
    await untilCopied(setup, claim);
    if (parts.has("drain")) await benchDrain(setup, ledger);
    if (parts.has("failover")) await benchFailover(setup, ledger);
  } finally {
    ledger.remove();
  }
}

async function holderAndStandby({ one, two }: Setup) {
  return (await untilProtected(one, claim)).node === one.name ? ([one, two] as const) : ([two, one] as const);
}

async function benchDrain(setup: Setup, ledger: Ledger): Promise<void> {
  const pauses: number[] = [];
  for (let run = 0; run < setup.runs; run++) {
    const [holder, standby] = await holderAndStandby(setup);
    const { first, last } = await ledger.nextWriter(() => wherry(standby, `drain ${holder.name} --ignore-daemonsets`));
    pauses.push((first.atMs - (last?.atMs ?? Number.NaN)) / 1000);
    await wherry(standby, `uncordon ${holder.name}`);
  }
  setup.report(`drain with ${setup.megabytes} MB`, [
    { name: `time without a commit, median of ${setup.runs}`, value: median(pauses), unit: "s", against: "aim 10" },
    { name: "  longest", value: Math.max(...pauses), unit: "s" },
    { name: "commits lost", value: (await ledger.missing(setup.one)).length, unit: "", against: "aim 0" },
  ]);
}

async function benchFailover(setup: Setup, ledger: Ledger): Promise<void> {
  const { cluster, runs } = setup;
  const pauses: number[] = [];
  const losses: number[] = [];
  for (let run = 0; run < runs; run++) {
    const [holder, standby] = await holderAndStandby(setup);
    await untilArmed(standby, claim);
    // The loss depends on the time since the last copy, so the runs are spread over the interval, up to its end.
    await untilCopied(setup, claim);
    await Bun.sleep((8000 * (run + 1)) / runs);
    const { first, last } = await ledger.nextWriter(() => holder.cutPower());
    const lost = (await ledger.missing(standby)).filter(({ podUid }) => podUid === last?.podUid);
    pauses.push((first.atMs - (last?.atMs ?? Number.NaN)) / 1000);
    losses.push(((lost.at(-1)?.atMs ?? 0) - (lost[0]?.atMs ?? 0)) / 1000);
    await holder.powerOn();
    await cluster.startServer(holder);
  }
  setup.report("failover", [
    { name: `time without a commit, median of ${runs}`, value: median(pauses), unit: "s", against: "aim 60" },
    { name: "  longest", value: Math.max(...pauses), unit: "s" },
    { name: "acknowledged writes lost", value: median(losses), unit: "s", against: "aim 15" },
    { name: "  most", value: Math.max(...losses), unit: "s" },
  ]);
}
