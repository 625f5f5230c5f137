/** Tests that `backup now` and `backup verify` report data that is missing from a backup. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { composeProjectLabel, composeServiceLabel } from "../../wherry_api/storage/image_volumes.ts";
import { runWherry } from "../command_line.ts";
import { loadLazyModules } from "../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SimulatedNode } from "../node.ts";
import { simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);
await loadLazyModules();

const manifest = `
kind: Pod
apiVersion: v1
metadata: { name: db, labels: { ${composeProjectLabel}: shop, ${composeServiceLabel}: db } }
spec:
  containers: [{ name: db, image: "nginx:1", volumeMounts: [{ name: data, mountPath: /data }] }]
  volumes: [{ name: data, hostPath: { path: /srv/shop/pgdata } }]
`;

test("backup commands fail if data is missing or damaged", () =>
  simulate(1, async (sim) => {
    const { clock } = sim;
    const node = new SimulatedNode(sim);
    await clock.complete(node.start(), 60_000);
    const wherry = async (line: string, expectedCode: number, expectedText = "", input = "") => {
      await clock.advance(1000);
      const result = await clock.complete(runWherry(sim, node, line.split(" "), { input }), 600_000);
      expect([result.code, result.stdout + result.stderr]).toEqual([
        expectedCode,
        expect.stringContaining(expectedText),
      ]);
      return result.stdout;
    };
    const backUp = async (flags: string, expectedCode: number, expectedText: string) =>
      (await wherry(`backup now --to /mnt/backups${flags}`, expectedCode, expectedText)).split(" ")[0] ?? "";
    const { disk } = node.backups;
    await node.files.writeFile("/srv/shop/pgdata/rows", Buffer.from("orders"), 0o644);
    await wherry("apply -f -", 0, "", manifest);
    await wherry("wait --for=condition=Ready pod/db", 0);

    const objectsOnly = await backUp(" --no-volumes", 0, "");
    expect(await disk.list("/mnt/backups")).toHaveLength(1);
    await wherry(`backup verify ${objectsOnly}`, 0, "no volume data");

    const mountDescription = "bind mount /srv/shop/pgdata of default";
    const archive = await backUp("", 0, `${mountDescription}: 6 B`);
    const verifyOutput = await wherry(`backup verify ${archive}`, 0, mountDescription);
    const repository = `/mnt/backups/${(await disk.list("/mnt/backups")).find((name) => name.includes("volumes"))}`;
    const id = /default \(snapshot (\w+)\)/.exec(verifyOutput)?.[1] ?? "";
    const snapshot = (await disk.list(`${repository}/snapshots`)).find((name) => name.startsWith(id));
    const [keyFile = "", manifestFile = ""] = ["restic-key", "manifest"].map((suffix) =>
      archive.replace("tar.gz.age", suffix),
    );
    for (const [path, text] of [
      [keyFile, ".restic-key is missing"],
      [manifestFile, ".manifest is missing"],
      [`${repository}/config`, "there is no repository"],
      [`${repository}/snapshots/${snapshot}`, `${mountDescription}: LOST`],
    ] as const) {
      const content = await disk.readFile(path);
      await disk.remove(path);
      expect(await wherry(`backup verify ${archive}`, 1, text)).not.toContain("intact");
      await disk.writeFileAtomic(path, content);
    }
    await disk.writeFileAtomic(manifestFile, (await disk.readFile(manifestFile)).slice(0, -1));
    await wherry(`backup verify ${archive}`, 1, "is damaged");

    const withoutBindMounts = await backUp(" --no-bind-mounts", 0, `${mountDescription} is left out`);
    await wherry(`backup verify ${withoutBindMounts}`, 0, `${mountDescription} is left out`);
    await node.files.moveDirectory("/srv/shop/pgdata", "/srv/shop/moved");
    const failedBackup = await backUp("", 1, `${mountDescription}: NOT SAVED`);
    await wherry(`backup verify ${failedBackup}`, 1, `${mountDescription}: NOT SAVED`);
    await node.files.moveDirectory("/srv/shop/moved", "/srv/shop/pgdata");

    node.backups.state = "unmounted";
    await backUp("", 1, "--accept-missing");
    await backUp(" --accept-missing", 0, `${mountDescription}: 6 B`);
  }));
