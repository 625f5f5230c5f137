import { realClock } from "../../env/real/clock.ts";
import { containerRuntimeContract } from "../../node/container/runtime_contract.ts";
import { SeededRandom } from "../random.ts";
import { SimDocker } from "./docker.ts";

let uid = 0;

// Uses real time, because the contract suite awaits the runtime directly and would not advance a virtual clock.
containerRuntimeContract("the simulated Docker daemon", async () => {
  const docker = new SimDocker({ clock: realClock, random: new SeededRandom(1), images: ["busybox"] });
  return {
    runtime: docker.forCluster("ours"),
    otherClusterRuntime: docker.forCluster("theirs"),
    newUid: () => `uid-${++uid}`,
    commands: {
      image: "busybox:latest",
      runsUntilSigterm: ["sim"],
      ignoresSigterm: ["sim", "ignore-sigterm"],
      printAndExit: (out, err, code) => ["sim", "print", out, "print-error", err, "exit", String(code)],
      copiesStdin: ["sim", "copy"],
      nonexistent: ["/no/such/program"],
    },
  };
});
