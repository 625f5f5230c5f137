/** Runs in the VM of fencing.ts, in place of `wherry up`: `guard-driver POD-UID SECONDS|kill|release`. */

import { GuardProcess, guardDirectory } from "../../src/data/volumes/fencing/real/guard_process.ts";
import { prepareWatchdog } from "../../src/data/volumes/fencing/real/watchdog.ts";
import { realEnv } from "../../src/env/real/env.ts";

const [podUid = "", instruction] = process.argv.slice(2);
const { clock, log } = realEnv({ logLevel: "debug", logFormat: "text" });
const watchdog = () => prepareWatchdog("/dev/watchdog");
const guard = new GuardProcess({
  directory: guardDirectory("/var/lib/wherry"),
  watchdog,
  usesSystemd: true,
  clock,
  log,
});
if (instruction === "release") await guard.release();
else if (!(await guard.canFreeze(podUid))) throw new Error(`the pod ${podUid} has no freezer`);
else {
  const until = instruction === "kill" ? instruction : guard.nowMs() + Number(instruction) * 1000;
  await guard.enforce([{ podUid, epochs: "data=1", until }]);
}
process.exit(0);
