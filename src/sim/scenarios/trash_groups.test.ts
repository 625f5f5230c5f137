/**
 * Tests undeletes and moves of workloads with several volumes, through the command line on simulated servers.
 *
 * The volumes of one workload form a group, which is restored and moved as a whole. A group is "mixed" if its volumes
 * have data from different times.
 */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { sleep } from "../../env/clock.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { replicaRecordOf } from "../../kinds/storage/replicated.ts";
import { holdOf } from "../../kinds/storage/volume_hold.ts";
import type { DockerVolumes } from "../../node/image_volumes/docker_volumes.ts";
import { runWherry } from "../command_line.ts";
import { fleet } from "../fleet.ts";
import { loadLazyModules } from "../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);
await loadLazyModules();

const claimSpec = (storageClassName: string) => ({
  storageClassName,
  accessModes: ["ReadWriteOnce"],
  resources: { requests: { storage: "1Gi" } },
});
const claim = (name: string, storageClass = "local-path") => ({
  ...{ apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name } },
  spec: claimSpec(storageClass),
});
const composeLabels = { "compose.wherry.io/project": "shop", "app.kubernetes.io/name": "db" };

/** Returns a workload that mounts each named volume at /NAME. A name that starts with "srv" is a bind mount. */
function workload(names: readonly string[], { kind = "Deployment", labels = {}, spec = {} } = {}) {
  const metadata = { name: "db", labels: { app: "db", ...labels } };
  const containers = [
    { name: "db", image: "nginx:1", volumeMounts: names.map((name) => ({ name, mountPath: `/${name}` })) },
  ];
  const volumes = names.map((name) =>
    name.startsWith("srv")
      ? { name, hostPath: { path: `/opt/shop/${name}`, type: "DirectoryOrCreate" } }
      : { name, persistentVolumeClaim: { claimName: name } },
  );
  const isStatefulSet = kind === "StatefulSet";
  const template = { metadata, spec: { containers, ...(!isStatefulSet && { volumes }), ...spec } };
  const volumeClaimTemplates = names.map((name) => ({ metadata: { name }, spec: claimSpec("local-path") }));
  const selector = { matchLabels: metadata.labels };
  return {
    apiVersion: "apps/v1",
    kind,
    metadata,
    spec: { selector, template, ...(isStatefulSet && { volumeClaimTemplates }) },
  };
}

const dockerPath = (name: string) => `/var/lib/docker/volumes/${name}/_data`;

/** Returns fake Docker volumes for the node. Every image declares the volume /image. */
function fakeDockerVolumes({ engine, files }: SimulatedNode): DockerVolumes {
  const containers = () =>
    [...engine.containers].map(([id, { config, state }]) => ({
      id,
      config,
      state,
      volumes: config.namedVolumes ?? [],
    }));
  const existingVolumes = new Set<string>();
  return {
    declaredVolumePaths: async () => ["/image"],
    newestContainer: async (podUid) => containers().findLast(({ config }) => config.pod.uid === podUid),
    containersUsing: async (volume) => containers().filter((one) => one.volumes.some(({ name }) => name === volume)),
    exists: async (volume) => existingVolumes.has(volume),
    async ensure(volume) {
      if (!existingVolumes.has(volume) && !files.directories.has(dockerPath(volume)))
        await files.makeDirectory(dockerPath(volume), 0o755);
      existingVolumes.add(volume);
      return dockerPath(volume);
    },
    async remove(volume) {
      existingVolumes.delete(volume);
      await files.removeTree(`/var/lib/docker/volumes/${volume}`);
    },
    removeContainerOnly: async () => {},
  };
}

/** Starts `count` servers, and returns helpers that drive them through the command line. */
async function boot(sim: Simulation, count: 1 | 3, { flags = [] as string[], hasDocker = false } = {}) {
  const { clock } = sim;
  const complete = <T>(work: Promise<T>) => clock.complete(work, 900_000);
  const nodes = count === 1 ? [new SimulatedNode(sim, { flags })] : await fleet(sim, { flags });
  const start = async (node: SimulatedNode) => {
    await complete(node.start());
    await complete(node.server.ready);
  };
  for (const node of count === 1 || hasDocker ? nodes : []) {
    if (count > 1) node.cutPower();
    if (hasDocker) node.dockerVolumes = fakeDockerVolumes(node);
    await start(node);
  }
  // The workloads start on n1, and the last node is never stopped.
  const admin = nodes.at(-1) as SimulatedNode;
  const attempt = async (line: string, options: { input?: string; killAfterMs?: number } = {}) => {
    const { code, stdout, stderr } = await complete(runWherry(sim, admin, line.split(" "), options));
    return { code, stdout, text: stdout + stderr };
  };
  const wherry = async (line: string, input = "") => {
    const result = await attempt(line, { input });
    expect(result).toMatchObject({ code: 0 });
    return result.text;
  };
  const apply = (...items: object[]) => wherry("apply -f -", JSON.stringify({ apiVersion: "v1", kind: "List", items }));
  const until = async (what: string, condition: () => unknown) => {
    for (let tries = 0; !(await complete(Promise.resolve(condition()))); tries++) {
      if (tries > 600) throw new Error(`timed out waiting for ${what}`);
      await clock.advance(250);
    }
  };
  const mounts = () =>
    nodes.flatMap((node) =>
      [...node.engine.containers.values()]
        .filter(({ state, config }) => state === "running" && config.name === "db")
        .flatMap(({ config }) => [
          ...config.mounts.filter(({ containerPath }) => /^\/(data|wal|srv)$/.test(containerPath)),
          ...(config.namedVolumes ?? []).map(({ name }) => ({ hostPath: dockerPath(name) })),
        ])
        .map(({ hostPath }) => ({ node, file: `${hostPath}/file` })),
    );
  /** Returns the contents of the test file in each volume of the running pods. */
  const seen = () => mounts().map(({ node, file }) => node.files.text(file) ?? "");
  const volumes = async () => (await admin.client.list(persistentVolumeKind)).items;
  const write = async (text: string) => {
    await until("the pod", () => mounts().length > 0);
    for (const { node, file } of mounts()) await node.files.writeFile(file, Buffer.from(text), 0o644);
  };
  return {
    ...{ nodes, clock, complete, start, attempt, wherry, apply, until, seen, volumes, write },
    /** Waits until the pod runs with this text in every volume. */
    sees: (text: string, nodeName?: string) =>
      until(
        `"${text}"`,
        () =>
          seen().length > 0 &&
          seen().every((each) => each === text) &&
          (nodeName ?? mounts()[0]?.node.name) === mounts()[0]?.node.name,
      ),
    /** Applies the objects with their pod on n1, and writes `text` to every volume. */
    async install(text: string, ...items: object[]) {
      for (const { name } of nodes.slice(1)) await wherry(`cordon ${name}`);
      await apply(...items);
      await write(text);
      for (const { name } of nodes.slice(1)) await wherry(`uncordon ${name}`);
    },
    async remove() {
      await wherry("delete deployments,statefulsets,pvc --all");
      await until("the deletion", async () => (await volumes()).length === 0);
      await clock.advance(2000);
    },
    trash: async (): Promise<{ id: string; name: string; keptBecause?: string }[]> =>
      JSON.parse((await attempt("undelete --list -o json")).stdout).items,
    /** Waits until every replicated volume has an up-to-date copy on the node `standby`. */
    protectedOn: async (standby: string) => {
      const isProtected = async () =>
        (await volumes())
          .flatMap((each) => replicaRecordOf(each) ?? [])
          .every((record) => record.state === "Protected" && record.standby === standby);
      await until("the copy", isProtected);
      await clock.advance(15_000);
    },
  };
}

test("an interrupted undelete never mixes two volumes, and the replaced data does not expire", () =>
  simulate(1, async (sim) => {
    const shop = await boot(sim, 1, { flags: ["--trash-retention=5m"] });
    const { wherry, attempt, install, remove, sees, seen, trash, clock } = shop;
    const set = workload(["data", "wal"], { kind: "StatefulSet" });
    await install("old", set);
    await remove();
    await install("new", set);
    const mixes: string[][] = [];
    const watch = () => {
      if (new Set(seen()).size > 1) mixes.push(seen());
      timer = clock.schedule(20, watch);
    };
    let timer = clock.schedule(20, watch);
    const command = "undelete pvc data-db-0 --replace";
    expect(await wherry(command)).toContain("wal-db-0 comes back too");
    await sees("old");
    expect(await wherry("undelete pvc wal-db-0 --replace")).toContain("already undeleted together with data-db-0");
    for (const [index, killAfterMs] of [15, 30, 60, 400].entries()) {
      if ((await attempt(command, { killAfterMs })).code !== 0) {
        await clock.advance(5000);
        await wherry(command);
      }
      await sees(index % 2 === 0 ? "new" : "old");
    }
    timer.cancel();
    expect(mixes).toEqual([]);
    await clock.advance(15 * 60_000);
    expect((await trash()).map(({ keptBecause }) => keptBecause)).toEqual(Array(2).fill("newer-than-replacement"));
    await wherry(command);
    await sees("new");
    await wherry("volume purge --all --yes");
    expect(await trash()).toEqual([]);
  }));

test("one volume of a group is not undeleted next to a newer one without --allow-mixed", () =>
  simulate(1, async (sim) => {
    const { wherry, attempt, install, write, until, seen, clock } = await boot(sim, 1);
    await install("old", workload(["data", "wal"], { kind: "StatefulSet" }));
    await wherry("delete pvc/data-db-0 pod/db-0 --wait=false");
    await clock.advance(45_000);
    await write("new");
    const rejectedUndelete = await attempt("undelete pvc data-db-0 --replace");
    expect(rejectedUndelete).toMatchObject({ code: 1, text: expect.stringMatching(/wal-db-0.*--allow-mixed/) });
    await wherry("undelete pvc data-db-0 --replace --allow-mixed");
    await until("the mix", () => seen().join() === "old,new");
  }));

test("deleted data can be undeleted after a restore has reused the name of its volume", () =>
  simulate(1, async (sim) => {
    const { nodes, wherry, install, remove, apply, sees, volumes, complete } = await boot(sim, 1);
    await install("deleted", claim("data"), workload(["data"]));
    const [{ apiVersion, kind, metadata, spec }] = (await complete(volumes())) as [
      Awaited<ReturnType<typeof volumes>>[0],
    ];
    await remove();
    await nodes[0]?.storageDirectories.create(spec.local?.path ?? "");
    const { name, annotations, finalizers } = metadata;
    const claimRef = { namespace: "default", name: "data" };
    await apply({ apiVersion, kind, metadata: { name, annotations, finalizers }, spec: { ...spec, claimRef } });
    await install("restored", claim("data"), workload(["data"]));
    for (const text of ["deleted", "restored"]) {
      await wherry("undelete pvc data --replace");
      await sees(text);
    }
  }));

test("an undeleted anonymous volume replaces the running service's volume, and an undelete undoes a project's restore as a whole", () =>
  simulate(1, async (sim) => {
    const { wherry, attempt, install, remove, write, sees, volumes, trash, complete } = await boot(sim, 1, {
      hasDocker: true,
    });
    await install("old", workload([], { labels: composeLabels }));
    await remove();
    await install("new", workload([], { labels: composeLabels }));
    const [deleted] = await trash();
    expect((await attempt(`undelete pvc ${deleted?.name}`)).text).toContain("add --replace");
    await wherry(`undelete pvc ${deleted?.name} --replace`);
    await sees("old");
    expect(await complete(volumes())).toHaveLength(1);
    await wherry(`undelete pvc ${(await trash())[0]?.name} --replace`);
    await sees("new");
    await wherry("volume purge --all --yes");

    await wherry("delete deployment db");
    await sim.clock.advance(5000);
    await install("saved", claim("data"), workload(["data", "srv"], { labels: composeLabels }));
    await wherry("backup now --to /mnt/backups --volumes");
    await write("later");
    await wherry("restore /mnt/backups -n default --in-place");
    await sees("saved");
    for (const text of ["later", "saved"]) {
      await wherry("undelete path /opt/shop/srv --replace");
      await sees(text);
      expect((await trash()).filter(({ keptBecause }) => keptBecause)).toHaveLength(3);
    }
  }));

test("a claim is not undeleted next to a newer bind mount without --allow-mixed", () =>
  simulate(1, async (sim) => {
    const { wherry, attempt, install, remove, until, seen } = await boot(sim, 1);
    const project = [claim("data"), workload(["data", "srv"], { labels: composeLabels })];
    await install("old", ...project);
    await remove();
    await install("new", ...project);
    const rejectedUndelete = await attempt("undelete pvc data --replace");
    expect(rejectedUndelete).toMatchObject({ code: 1, text: expect.stringMatching(/shop\/srv.*--allow-mixed/) });
    await wherry("undelete pvc data --replace --allow-mixed");
    await until("the mix", () => seen().join() === "old,new");
  }));

test("undeleting a replicated claim restores its snapshots, even on a node that was down", () =>
  simulate(1, async (sim) => {
    const { nodes, wherry, install, remove, apply, sees, trash, protectedOn, start, until, volumes, complete } =
      await boot(sim, 3);
    const [n1] = nodes as [SimulatedNode];
    await install("one", claim("data", "replicated"), workload(["data"]));
    await wherry("volume snapshot create data early");
    await wherry("volume move data --to n2");
    await protectedOn("n1");
    for (const isDown of [false, true]) {
      await remove();
      expect(await trash()).toHaveLength(1);
      if (isDown) n1.cutPower();
      await wherry("undelete pvc data");
      if (isDown) await start(n1);
      await apply(workload(["data"]));
      await sees("one");
      const name = (await complete(volumes()))[0]?.metadata.name ?? "";
      await until("the snapshot", async () =>
        (await n1.pool.snapshots(name)).some((each) => each.name === "user-early"),
      );
      await protectedOn("n1");
      expect(await trash()).toEqual([]);
    }
  }));

test("if the holder is lost, the standby's copy is kept and can be undeleted", () =>
  simulate(1, async (sim) => {
    const shop = await boot(sim, 3, { flags: ["--trash-retention=3m"] });
    const { nodes, wherry, attempt, install, remove, apply, sees, trash, protectedOn, clock } = shop;
    await install("one", claim("data", "replicated"), workload(["data"]));
    await protectedOn("n2");
    await remove();
    nodes[0]?.cutPower();
    await clock.advance(5 * 60_000);
    expect(await trash()).toMatchObject([{ name: "data", keptBecause: "last-good-copy" }]);
    expect((await attempt("undelete pvc data")).text).toMatch(/n1, which is unreachable.*--partial/);
    expect(await wherry("undelete pvc data --partial")).toContain("continues from the copy of");
    await apply(workload(["data"]));
    await sees("one", "n2");
  }));

test("a move includes a workload's local, anonymous and replicated volumes, or changes nothing", () =>
  simulate(1, async (sim) => {
    const shop = await boot(sim, 3, { hasDocker: true });
    const { wherry, attempt, install, apply, sees, volumes, protectedOn, complete, clock } = shop;
    await install(
      "one",
      claim("data"),
      claim("wal", "replicated"),
      workload(["data", "wal"], { labels: composeLabels }),
    );
    await protectedOn("n2");
    await wherry("taint node n3 dedicated=other:NoSchedule");
    expect(await attempt("volume move data --to n3")).toMatchObject({
      code: 1,
      text: expect.stringContaining("taint"),
    });
    expect(await wherry("volume move wal --to n2")).toMatch(/also moving db\.image\.\w+, data/);
    await sees("one", "n2");
    await protectedOn("n1");

    let [currentNode, otherNode] = ["n2", "n1"];
    for (const [index, killAfterMs] of [300, 900, 1500, 2500].entries()) {
      await attempt(`volume move data --to ${otherNode}`, { killAfterMs });
      await clock.advance(index * 100);
      const isCancelled = index % 2 === 0 && (await attempt("volume move wal --cancel")).text.includes("cancelled");
      if (!isCancelled) {
        await wherry(`volume move data --to ${otherNode}`);
        [currentNode, otherNode] = [otherNode, currentNode];
      }
      await sees("one", currentNode);
      expect((await complete(volumes())).flatMap((volume) => holdOf(volume) ?? [])).toEqual([]);
      await protectedOn(otherNode);
    }

    await apply(workload(["data", "wal", "srv"], { labels: composeLabels }));
    await clock.advance(10_000);
    expect((await attempt(`volume move data --to ${otherNode}`)).text).toContain("bind mount /opt/shop/srv");
  }));

test("a move gathers a group's volumes from different nodes even if its workload has no pod", () =>
  simulate(1, async (sim) => {
    const { wherry, install, apply, write, sees, clock } = await boot(sim, 3);
    const pinnedTo = (nodeName: string) => ({ spec: { nodeSelector: { "kubernetes.io/hostname": nodeName } } });
    await install("one", claim("data"), workload(["data"]));
    await wherry("delete deployment db");
    await clock.advance(5000);
    await apply(claim("wal"), workload(["wal"], pinnedTo("n2")));
    await write("one");
    await wherry("delete deployment db");
    const both = workload(["data", "wal"]);
    await apply({ ...both, spec: { ...both.spec, replicas: 0 } });
    await clock.advance(5000);
    expect(await wherry("volume move data --to n1")).toContain("also moving wal");
    await wherry("scale deployment db --replicas 1");
    await sees("one", "n1");
  }));

test("the claims of one StatefulSet pod are undeleted together", () =>
  simulate(1, async (sim) => {
    const { wherry, install, remove, until, seen, clock } = await boot(sim, 1);
    const set = workload(["data", "wal"], { kind: "StatefulSet" });
    await install("old", set);
    await wherry("scale statefulset db --replicas 2");
    await until("both pods", () => seen().length === 4);
    await install("old", { ...set, spec: { ...set.spec, replicas: 2 } });
    await wherry("scale statefulset db --replicas 1");
    await wherry("delete pvc data-db-1 wal-db-1");
    await clock.advance(15_000);
    expect(await wherry("undelete pvc data-db-1")).toContain("wal-db-1 comes back too");
    await wherry("scale statefulset db --replicas 2");
    await until("the old data", () => seen().join() === "old,old,old,old");

    await remove();
    expect(await wherry("undelete pvc data-db-0")).toContain("wal-db-0 comes back too");
  }));

test("a deleted workload's volumes are undeleted all or none, even after a restart", () =>
  simulate(1, async (sim) => {
    const shop = await boot(sim, 1, { hasDocker: true });
    const { nodes, start, wherry, attempt, install, remove, apply, sees, volumes, trash, complete, clock } = shop;
    const db = workload(["data", "wal"], { labels: composeLabels });
    await install("old", claim("data"), claim("wal"), db);
    await clock.advance(5000);
    await wherry("delete deployment db");
    await clock.advance(40_000);
    for (const node of nodes) {
      await complete(node.stop());
      await start(node);
    }
    await remove();
    await wherry("undelete pvc wal");
    expect(await trash()).toEqual([]);
    expect(await wherry("undelete pvc data")).toContain("already undeleted together with wal");
    expect(await attempt("undelete pvc data --id 0123456789")).toMatchObject({ code: 1 });
    await apply(db);
    await sees("old");

    await remove();
    await wherry("volume purge pvc wal --yes");
    expect(await attempt("undelete pvc data")).toMatchObject({ code: 1, text: expect.stringContaining("default/wal") });
    expect(await complete(volumes())).toEqual([]);
    await wherry("undelete pvc data --allow-mixed");
  }));

const poolClass = {
  ...{ apiVersion: "storage.k8s.io/v1", kind: "StorageClass", metadata: { name: "pool" } },
  ...{ provisioner: "replicated.wherry.io", volumeBindingMode: "WaitForFirstConsumer" },
};

/**
 * The entries that each event removes from the data directory. If the kubelet's directory remains, Wherry can tell that
 * the host was a node before.
 */
const lostEntriesByEvent = {
  "the loss of the store": ["store", "pki", "cluster-uid"],
  "an uninstall": ["store", "pki", "cluster-uid", "kubelet", "trash.json"],
};

describe.each(Object.entries(lostEntriesByEvent))("after %s, a cluster restore on the same host", (_, lostEntries) => {
  type Shop = Awaited<ReturnType<typeof boot>>;

  /** Backs up the text "saved", runs `change`, and restores the cluster. */
  async function restoreAfter(sim: Simulation, shop: Shop, objects: object[], change: Change, flag = "--volumes") {
    const { nodes, start, wherry, install, complete, clock } = shop;
    const [node] = nodes as [SimulatedNode];
    await install("saved", ...objects);
    await clock.advance(5000);
    await wherry(`backup now --to /mnt/backups ${flag}`);
    await clock.advance(2000);
    await change(shop, objects);
    await complete(node.stop());
    node.engine.restart();
    for (const name of lostEntries)
      if (name === "kubelet") await complete(node.files.removeTree(`/var/lib/wherry/${name}`));
      else if (await complete(node.disk.exists(`/var/lib/wherry/${name}`)))
        await complete(node.disk.rename(`/var/lib/wherry/${name}`, `/var/lib/wherry/old-${name}`));
    // Keep a timer pending. No server is running, so the virtual clock would otherwise jump to its time limit while a
    // module loads.
    void (async () => {
      while (!sim.signal.aborted) await sleep(clock, 100, sim.signal);
    })();
    await wherry("restore /mnt/backups");
    await start(node);
    await clock.advance(120_000);
  }

  type Change = (shop: Shop, objects: object[]) => Promise<void>;
  const recreate: Change = async ({ remove, install }, objects) => {
    await remove();
    await install("newer", ...objects);
  };
  const restoreThenUndelete =
    (swaps: number): Change =>
    async ({ wherry, write, sees }) => {
      await write("changed");
      await wherry("restore /mnt/backups -n default --volume data --in-place");
      await sees("saved");
      for (let swap = 0; swap < swaps; swap++) {
        await wherry("undelete pvc data --replace");
        await sees(swap % 2 === 0 ? "changed" : "saved");
      }
      await write("newer");
    };
  const localWorkload = [claim("data"), workload(["data"])];

  test.each([
    ["a replicated", [poolClass, claim("data", "pool"), workload(["data"])]],
    ["an image", [workload([], { labels: composeLabels })]],
  ])("waits for the user if %s volume was re-created", (kind, objects) =>
    simulate(1, async (sim) => {
      const shop = await boot(sim, 1, { hasDocker: kind === "an image" });
      await restoreAfter(sim, shop, objects, recreate);
      expect(shop.seen()).toEqual([]);
      const [hold] = (await shop.complete(shop.volumes())).map(holdOf);
      expect(hold?.reason).toContain("with newer data in");
      await shop.wherry(hold?.finish.replace("wherry ", "") ?? "");
      await shop.sees("saved");
    }),
  );

  test.each([
    ["was re-created", recreate, "--volumes"],
    ["was re-created, and has no backup", recreate, "--no-volumes"],
    ["was restored in place and undeleted", restoreThenUndelete(1), "--volumes"],
    ["was restored in place and undeleted three times", restoreThenUndelete(3), "--volumes"],
  ])("names the newest directory of a claim that %s", (_, change, flag) =>
    simulate(1, async (sim) => {
      const shop = await boot(sim, 1);
      const [{ files }] = shop.nodes as [SimulatedNode];
      await restoreAfter(sim, shop, localWorkload, change, flag);
      expect(shop.seen()).toEqual([]);
      const [hold] = (await shop.complete(shop.volumes())).map(holdOf);
      const [, newerDirectory = "", claimDirectory = ""] =
        /newer data in (\S+) on boat.* directory to (\S+) /.exec(hold?.reason ?? "") ?? [];
      expect(files.text(`${newerDirectory}/file`)).toBe("newer");
      await files.writeFile(`${claimDirectory}/file`, Buffer.from("newer"), 0o644);
      await files.removeTree(newerDirectory);
      await shop.sees("newer");
    }),
  );

  test.each([0, 2])("keeps the data of a claim that was restored in place and undeleted %d times", (swaps) =>
    simulate(1, async (sim) => {
      const shop = await boot(sim, 1);
      await restoreAfter(sim, shop, localWorkload, restoreThenUndelete(swaps));
      expect(shop.seen()).toEqual(["newer"]);
    }),
  );

  test.each(["rancher.io/local-path", "replicated.wherry.io"])(
    "warns if it keeps a retained volume of %s whose claim was re-created",
    (provisioner) =>
      simulate(1, async (sim) => {
        const shop = await boot(sim, 1);
        const objects = [
          { ...poolClass, provisioner, reclaimPolicy: "Retain" },
          claim("data", "pool"),
          workload(["data"]),
        ];
        await restoreAfter(sim, shop, objects, async ({ wherry, install, clock }) => {
          await wherry("delete deployment/db pvc/data");
          await clock.advance(40_000);
          await install("newer", ...objects);
        });
        expect(shop.seen()).toEqual(["saved"]);
        expect(sim.trace.lines.join("\n")).toContain("another directory of this claim may be newer");
      }),
  );

  test("makes an undelete fail if the data's trash directory was unmounted during the restore", () =>
    simulate(1, async (sim) => {
      const shop = await boot(sim, 1);
      const { nodes, complete, attempt, wherry, apply, write, remove, sees } = shop;
      const [{ files, hostDisk }] = nodes as [SimulatedNode];
      const trash = "/var/lib/wherry/storage/.trash";
      await restoreAfter(sim, shop, localWorkload, async () => {
        await write("deleted");
        await remove();
        await complete(hostDisk.rename(trash, `${trash}-unmounted`));
      });
      await complete(hostDisk.rename(`${trash}-unmounted`, trash));
      const expectFailure = async () => {
        const { code, text } = await attempt("undelete pvc data --replace");
        const [, directory] = /copy the files from (\S+)/.exec(text) ?? [];
        expect([code, files.text(`${directory}/file`)]).toEqual([1, "deleted"]);
      };
      await expectFailure();
      await write("deleted again");
      await remove();
      await wherry(`undelete pvc data --id ${(await shop.trash())[0]?.id}`);
      await apply(workload(["data"]));
      await sees("deleted again");
      await expectFailure();
      const { code, text } = await attempt("undelete pvc data --replace --partial");
      expect([code, text.includes("stays Pending")]).toEqual([1, false]);
    }));

  test.each([
    "purges the first",
    "purges the second",
    "purges the second, whose data is gone",
    "lets the first expire",
  ])(
    "keeps the other deletion of a twice-deleted claim whose trash was unmounted during the restore, if the user %s",
    (action) =>
      simulate(1, async (sim) => {
        const shop = await boot(sim, 1, { flags: ["--trash-retention", "20m"] });
        const { nodes, complete, clock, wherry, apply, write, remove, sees } = shop;
        const [{ files, hostDisk }] = nodes as [SimulatedNode];
        const trash = "/var/lib/wherry/storage/.trash";
        await restoreAfter(sim, shop, localWorkload, async () => {
          await write("first");
          await remove();
          await complete(hostDisk.rename(trash, `${trash}-unmounted`));
        });
        await complete(hostDisk.rename(`${trash}-unmounted`, trash));
        const before = await complete(hostDisk.list(trash));
        if (action.endsWith("expire")) await clock.advance(600_000);
        await write("second");
        await remove();
        if (action.endsWith("gone"))
          for (const name of await complete(hostDisk.list(trash)))
            if (!before.includes(name) && !name.endsWith(".json")) await files.removeTree(`${trash}/${name}`);
        const [second, first] = (await shop.trash()).map(({ id }) => id);
        const keepsFirst = action.includes("second");
        if (action.endsWith("expire")) await clock.advance(900_000);
        else await wherry(`volume purge --id ${keepsFirst ? second : first} --yes`);
        await wherry(`undelete pvc data --id ${keepsFirst ? first : second}`);
        await apply(workload(["data"]));
        await sees(keepsFirst ? "first" : "second");
      }),
  );

  const anonymousVolumeWorkload = [workload([], { labels: composeLabels })];
  const nodePathWorkload = [
    { ...poolClass, provisioner: "rancher.io/local-path", parameters: { nodePath: "/mnt/disk" } },
    ...[claim("data", "pool"), workload(["data"])],
  ];

  test.each([
    ["an image volume", anonymousVolumeWorkload, "--volumes", 1],
    ["an image volume that was deleted twice", anonymousVolumeWorkload, "--volumes", 2],
    ["a volume in a nodePath", nodePathWorkload, "--volumes", 1],
    ["a claim that was deleted twice", localWorkload, "--volumes", 2],
    ["a claim that has no backup", localWorkload, "--no-volumes", 1],
  ])("warns about the deleted data of %s, and keeps it for an undelete", (_, objects, flag, deletions) =>
    simulate(1, async (sim) => {
      const shop = await boot(sim, 1, { hasDocker: objects === anonymousVolumeWorkload });
      const change: Change = async ({ write, remove }) => {
        await write("newer");
        if (deletions === 2) {
          await write("older");
          await recreate(shop, objects);
        }
        await remove();
      };
      await restoreAfter(sim, shop, objects, change, flag);
      expect(sim.trace.lines.some((line) => line.includes("the trash has later data"))).toBe(true);
      const trash = await shop.trash();
      expect(trash.filter(({ keptBecause }) => keptBecause !== undefined)).toHaveLength(deletions);
      await shop.wherry(`undelete pvc ${trash[0]?.name} --id ${trash[0]?.id} --replace`);
      await shop.sees("newer");
    }),
  );

  describe.each([
    ["a local volume", localWorkload],
    ["two local volumes", [claim("data"), claim("wal"), workload(["data", "wal"])]],
    ["a replicated volume", [poolClass, claim("data", "pool"), workload(["data"])]],
  ])("with %s deleted after the backup", (_, objects) => {
    async function bootRestoredCluster(sim: Simulation) {
      const shop = await boot(sim, 1);
      await restoreAfter(sim, shop, objects, async ({ write, remove }) => {
        await write("deleted");
        await remove();
      });
      await shop.sees("saved");
      const ids = async () => (await shop.trash()).filter(({ name }) => name === "data").map(({ id }) => id);
      return { ...shop, ids };
    }

    test("warns, and keeps the later data for an undelete", () =>
      simulate(1, async (sim) => {
        const { trash, attempt, wherry, sees } = await bootRestoredCluster(sim);
        expect(sim.trace.lines.join("\n")).toContain("the trash has later data");
        for (const { keptBecause } of await trash()) expect(keptBecause).toBeDefined();
        expect(await attempt("undelete pvc data")).toMatchObject({
          code: 1,
          text: expect.stringContaining("--replace"),
        });
        await wherry("undelete pvc data --replace");
        await sees("deleted");
      }));

    test("undeletes each deletion's own data if the claim is deleted again", () =>
      simulate(1, async (sim) => {
        const { write, remove, ids, wherry, apply, sees } = await bootRestoredCluster(sim);
        await write("deleted again");
        await remove();
        const [second, first] = await ids();
        await wherry(`undelete pvc data --id ${second}`);
        await apply(...objects.slice(-1));
        await sees("deleted again");
        await wherry(`undelete pvc data --id ${first} --replace`);
        await sees("deleted");
      }));

    test("purges only the chosen deletion if the claim is deleted again", () =>
      simulate(1, async (sim) => {
        const { remove, ids, wherry, apply, sees } = await bootRestoredCluster(sim);
        await remove();
        const [second, first] = await ids();
        await wherry(`volume purge --id ${second} --yes`);
        await wherry(`undelete pvc data --id ${first}`);
        await apply(...objects.slice(-1));
        await sees("deleted");
      }));
  });
});

test("undeleting a workload's retained claims skips its pod's ephemeral volume", () =>
  simulate(1, async (sim) => {
    const { wherry, install, apply, sees, volumes, complete, clock } = await boot(sim, 1);
    const retainingClass = { ...poolClass, provisioner: "rancher.io/local-path", reclaimPolicy: "Retain" };
    const names = ["data", "wal"];
    const scratch = { name: "scratch", ephemeral: { volumeClaimTemplate: { spec: claimSpec("local-path") } } };
    const claimVolumes = names.map((name) => ({ name, persistentVolumeClaim: { claimName: name } }));
    const db = workload(names, { spec: { volumes: [...claimVolumes, scratch] } });
    await install("old", retainingClass, claim("data", "pool"), claim("wal", "pool"), db);
    await clock.advance(5000);
    await wherry("delete deployment/db pvc/data pvc/wal");
    await clock.advance(40_000);
    expect(await wherry("undelete pvc data")).toContain("wal comes back too");
    expect((await complete(volumes())).map(({ spec }) => spec.claimRef?.name).sort()).toEqual(names);
    await apply(db);
    await sees("old");
  }));

test.each(["configmaps", "persistentvolumes"])(
  "a restored cluster starts while its webhook for %s is unavailable",
  (plural) =>
    simulate(1, async (sim) => {
      const { nodes, start, wherry, install, apply, sees, complete, clock } = await boot(sim, 1);
      const [node] = nodes as [SimulatedNode];
      await install("saved", claim("data"), workload(["data", "srv"], { labels: composeLabels }));
      await clock.advance(5000);
      await wherry("backup now --to /mnt/backups --volumes");
      const webhook = {
        ...{ name: "policy.example.com", admissionReviewVersions: ["v1"], sideEffects: "None", failurePolicy: "Fail" },
        clientConfig: { service: { namespace: "default", name: "policy" } },
        rules: [{ apiGroups: [""], apiVersions: ["v1"], operations: ["*"], resources: [plural] }],
      };
      const type = { apiVersion: "admissionregistration.k8s.io/v1", kind: "ValidatingWebhookConfiguration" };
      await apply({ ...type, metadata: { name: "policy" }, webhooks: [webhook] });
      await wherry("backup now --to /mnt/backups --no-volumes");
      await complete(node.stop());
      node.engine.restart();
      for (const name of ["store", "pki", "cluster-uid"])
        await complete(node.disk.rename(`/var/lib/wherry/${name}`, `/var/lib/wherry/old-${name}`));
      // Keep a timer pending. No server is running, so the virtual clock would otherwise jump to its time limit while a
      // module loads.
      void (async () => {
        while (!sim.signal.aborted) await sleep(clock, 100, sim.signal);
      })();
      await wherry("restore /mnt/backups");
      await start(node);
      await wherry("delete validatingwebhookconfiguration policy");
      await sees("saved");
    }),
);
