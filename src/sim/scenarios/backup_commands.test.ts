/** Tests backups and restores through the command line, on a simulated server with the simulated restic. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { runWherry } from "../command_line.ts";
import { loadLazyModules } from "../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SimulatedNode } from "../node.ts";
import { simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);
await loadLazyModules();

const manifest = `
kind: PersistentVolumeClaim
apiVersion: v1
metadata: { name: data }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
---
kind: Pod
apiVersion: v1
metadata:
  name: db
  annotations: { wherry.io/backup-dump-command: '["sim", "print", "rows", "exit", "0"]' }
spec:
  containers: [{ name: db, image: "nginx:1", volumeMounts: [{ name: data, mountPath: /data }] }]
  volumes: [{ name: data, persistentVolumeClaim: { claimName: data } }]
`;

test("manual and scheduled backups both restore the data as it was at backup time", () =>
  simulate(1, async (sim) => {
    const { clock } = sim;
    const node = new SimulatedNode(sim);
    await clock.complete(node.start(), 60_000);
    const wherry = async (line: string, input = "") => {
      const result = await clock.complete(runWherry(sim, node, line.split(" "), { input }), 600_000);
      expect(result).toMatchObject({ code: 0 });
      return result.stdout;
    };
    await wherry("apply -f -", manifest);
    await wherry("wait --for=condition=Ready pod/db");
    const directoryOf = (claim: string) =>
      [...node.files.directories.keys()].find((path) => path.endsWith(`_default_${claim}`));
    const write = (text: string) => node.files.writeFile(`${directoryOf("data")}/file`, Buffer.from(text), 0o644);

    await write("one");
    const [manual] = (await wherry("backup now --to /mnt/backups --volumes")).split(" ");
    await write("two");
    await wherry("backup schedule @daily --to /mnt/backups");
    await clock.advance(30_000);
    await write("three");

    await wherry(`restore ${manual} -n default --volume data --new-name manual`);
    await wherry("restore /mnt/backups -n default --volume data --new-name newest");
    const restored = ["manual", "newest"].map((claim) => node.files.text(`${directoryOf(claim)}/file`));
    expect(restored).toEqual(["one", "two"]);
    expect(await wherry("restore /mnt/backups -n default --dump db")).toBe("rows\n");
  }));
