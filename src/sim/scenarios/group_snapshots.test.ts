/** Tests snapshots and rollbacks of a pod's two volumes through the command line, on one simulated server. */
import { expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { PoolError } from "../../data/volumes/pool/pool.ts";
import { runWherry } from "../command_line.ts";
import { loadLazyModules } from "../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);
await loadLazyModules();

const claim = (name: string, storageClassName: string) =>
  `{kind: PersistentVolumeClaim, apiVersion: v1, metadata: {name: ${name}}, spec: {storageClassName: ${storageClassName}, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`;
const app = (name: string, claims: string[]) => {
  const mounts = claims.map((each) => `{name: ${each}, mountPath: /${each}}`);
  const volumes = claims.map((each) => `{name: ${each}, persistentVolumeClaim: {claimName: ${each}}}`);
  const spec = `{containers: [{name: c, image: "nginx:1", volumeMounts: [${mounts}]}], volumes: [${volumes}]}`;
  return `{kind: Deployment, apiVersion: apps/v1, metadata: {name: ${name}}, spec: {selector: {matchLabels: {app: ${name}}}, template: {metadata: {labels: {app: ${name}}}, spec: ${spec}}}}`;
};

async function boot(sim: Simulation, { walClass = "replicated", apps = [app("db", ["data", "wal"])] } = {}) {
  const node = new SimulatedNode(sim);
  await sim.clock.complete(node.start(), 60_000);
  const tryWherry = (line: string, input = "") =>
    sim.clock.complete(runWherry(sim, node, line.split(" "), { input }), 600_000);
  const wherry = async (line: string, input = "") => {
    const result = await tryWherry(line, input);
    expect(result).toMatchObject({ code: 0 });
    return result.stdout + result.stderr;
  };
  await wherry("apply -f -", [claim("data", "replicated"), claim("wal", walClass), ...apps].join("\n---\n"));
  await wherry("wait --for=condition=Available deploy --all");
  const volumes = [await wherry("get pvc data -o jsonpath={.spec.volumeName}")];
  if (walClass === "replicated") volumes.push(await wherry("get pvc wal -o jsonpath={.spec.volumeName}"));
  const clone = node.pool.clone.bind(node.pool);
  return {
    tryWherry,
    wherry,
    write(text: string) {
      for (const volume of volumes) node.pool.write(volume, "f", text);
    },
    read: () => volumes.map((volume) => node.pool.read(volume)?.f),
    // A volume is "Held" while an unfinished operation, such as a rollback, blocks pods from using it.
    isHeld: async () => (await wherry("volume list")).includes("Held"),
    /** Makes a rollback fail at the second volume (`wal`), after the first (`data`) has been replaced. */
    failSecondVolume: (error: Error) =>
      spyOn(node.pool, "clone").mockImplementation((volume, ...rest) =>
        volume === volumes[1] ? Promise.reject(error) : clone(volume, ...rest),
      ),
  };
}

test("a snapshot or rollback of one volume includes the pod's other volume", () =>
  simulate(1, async (sim) => {
    const { wherry, tryWherry, write, read } = await boot(sim);
    write("one");
    expect(await wherry("volume snapshot create data good")).toContain('claim "wal" created');
    expect(await wherry("volume snapshot create wal good")).toContain("already taken with data");
    expect((await tryWherry("volume snapshot create data good")).stderr).toContain("already exists");
    write("two");
    const [preRollbackSnapshot] = /kept-rollback-[\d-]+/.exec(await wherry("volume rollback wal good")) ?? [];
    expect(read()).toEqual(["one", "one"]);
    await wherry(`volume rollback data ${preRollbackSnapshot}`);
    expect(read()).toEqual(["two", "two"]);
    expect(await wherry("volume snapshot delete data good")).toContain('Claim "wal" still has its part');
    expect((await tryWherry("volume rollback wal good")).stderr).toContain("also use volume default/data");
  }));

test("snapshots with the same name but different times are not rolled back together", () =>
  simulate(2, async (sim) => {
    const { wherry, tryWherry, write, read } = await boot(sim, { apps: [app("a", ["data"]), app("b", ["wal"])] });
    write("one");
    await wherry("volume snapshot create data good");
    write("two");
    await wherry("volume snapshot create wal good");
    write("three");
    await wherry("apply -f -", app("db", ["data", "wal"]));
    expect(await tryWherry("volume rollback data good")).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("--allow-mixed"),
    });
    expect(read()).toEqual(["three", "three"]);
    await wherry("volume rollback data good --allow-mixed");
    expect(read()).toEqual(["one", "three"]);
  }));

test("a local volume in the same pod causes a snapshot warning and blocks a rollback", () =>
  simulate(3, async (sim) => {
    const { wherry, tryWherry } = await boot(sim, { walClass: "local-path" });
    expect(await wherry("volume snapshot create data good")).toContain("lacks volume default/wal");
    expect((await tryWherry("volume rollback data good")).stderr).toContain("also use volume default/wal");
  }));

test("a rollback that is rejected halfway leaves all volumes as they were", () =>
  simulate(4, async (sim) => {
    const { wherry, tryWherry, write, read, isHeld, failSecondVolume } = await boot(sim);
    write("one");
    await wherry("volume snapshot create data good");
    write("two");
    failSecondVolume(new PoolError("NoSpace", "the pool is full"));
    expect((await tryWherry("volume rollback data good")).stderr).toContain("the pool is full");
    expect([read(), await isHeld()]).toEqual([["two", "two"], false]);
  }));

test.each([
  ["good", "one"],
  ["--cancel", "two"],
])("an interrupted rollback blocks all volumes until `rollback wal %s` is run", (argument, expectedContent) =>
  simulate(5, async (sim) => {
    const { wherry, tryWherry, write, read, isHeld, failSecondVolume } = await boot(sim);
    write("one");
    await wherry("volume snapshot create data good");
    write("two");
    const cloneSpy = failSecondVolume(new Error("interrupted"));
    expect((await tryWherry("volume rollback data good")).code).toBe(1);
    expect([read(), await isHeld()]).toEqual([["one", "two"], true]);
    expect((await tryWherry("volume snapshot create data mixed")).code).toBe(1);
    cloneSpy.mockRestore();
    const [preRollbackSnapshot] = /kept-rollback-[\d-]+/.exec(await wherry(`volume rollback wal ${argument}`)) ?? [];
    expect([read(), await isHeld()]).toEqual([[expectedContent, expectedContent], false]);
    if (preRollbackSnapshot !== undefined) await wherry(`volume rollback data ${preRollbackSnapshot}`);
    expect(read()).toEqual(["two", "two"]);
  }),
);
