/**
 * Tests CLI restores into a running cluster. The tests cover volume groups, backups of other clusters, restores under a
 * new name, and excluded files.
 *
 * A group is the set of volumes that one workload uses. They must all be restored to the same point in time, or else
 * their data is "mixed".
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { runWherry } from "../command_line.ts";
import { loadLazyModules } from "../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SimulatedNode, type SimulatedNodeOptions } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);
await loadLazyModules();

const accessModes = ["ReadWriteOnce"];
const claim = (name: string, annotations = {}) => ({
  apiVersion: "v1",
  kind: "PersistentVolumeClaim",
  metadata: { name, annotations },
  spec: { accessModes, resources: { requests: { storage: "1Gi" } } },
});
const template = (volumes: readonly { name: string }[]) => ({
  metadata: { labels: { app: "db" } },
  spec: {
    volumes,
    containers: [
      { name: "db", image: "nginx:1", volumeMounts: volumes.map(({ name }) => ({ name, mountPath: `/${name}` })) },
    ],
  },
});
const workload = (kind: string, volumes: readonly { name: string }[]) => ({
  apiVersion: "apps/v1",
  kind,
  metadata: { name: "db" },
  spec: { selector: { matchLabels: { app: "db" } }, template: template(volumes) },
});
const statefulSetWithClaims = (...claims: string[]) =>
  workload(
    "StatefulSet",
    claims.map((name) => ({ name, persistentVolumeClaim: { claimName: name } })),
  );

async function startCluster(sim: Simulation, options: SimulatedNodeOptions = {}) {
  const { clock } = sim;
  const node = new SimulatedNode(sim, options);
  await clock.complete(node.start(), 60_000);
  const startCommand = (
    line: string,
    runOptions: { input?: string; killAfterMs?: number; interruptAt?: string } = {},
  ) => runWherry(sim, node, line.split(" "), runOptions);
  const run = (line: string, runOptions = {}) => clock.complete(startCommand(line, runOptions), 600_000);
  const wherry = async (line: string, input = "") => {
    const result = await run(line, { input });
    expect(result).toMatchObject({ code: 0 });
    return result.stderr + result.stdout;
  };
  const runExpectingFailure = async (line: string) => {
    const { code, stderr } = await run(line);
    expect(code).toBe(1);
    return stderr;
  };
  const apply = async (...objects: object[]) => {
    await wherry("apply -n shop -f -", objects.map((each) => JSON.stringify(each)).join("\n---\n"));
    await clock.advance(15_000);
  };
  const mounts = () =>
    [...node.docker.containers.values()]
      .filter(({ state }) => state === "running")
      .map(({ config }) => config.mounts.filter(({ containerPath }) => /^\/(data|wal)$/.test(containerPath)));
  /** For each running container, the contents of `file` in each of its volumes, separated by spaces. */
  const fileContents = (file = "f") =>
    mounts().map((containerMounts) =>
      containerMounts.map(({ hostPath }) => node.files.text(`${hostPath}/${file}`)).join(" "),
    );
  const write = async (text: string, file = "f") => {
    for (const { hostPath } of mounts().flat())
      await node.files.writeFile(`${hostPath}/${file}`, Buffer.from(text), 0o644);
  };
  /** Waits for the pods to restart, and returns the file contents that they see. */
  const contentsAfterRestart = async (file = "f") => {
    await clock.advance(40_000);
    return fileContents(file);
  };
  const backUp = async (flags = "--volumes") => {
    await clock.advance(1000);
    return (await run(`backup now --to /mnt/backups ${flags}`)).stdout.split(" ")[0] ?? "";
  };
  const remove = async (objects: string) => {
    await wherry(`delete -n shop ${objects}`);
    await clock.advance(15_000);
  };
  await wherry("create namespace shop");
  await clock.advance(1000);
  return {
    node,
    startCommand,
    remove,
    wherry,
    runExpectingFailure,
    apply,
    fileContents,
    contentsAfterRestart,
    write,
    backUp,
  };
}

async function startBackedUpDatabase(sim: Simulation) {
  const shop = await startCluster(sim);
  await shop.apply(claim("data"), claim("wal"), statefulSetWithClaims("data", "wal"));
  await shop.write("old");
  const archive = await shop.backUp();
  await shop.write("new");
  return { ...shop, archive };
}

test.each(["-n shop --in-place", "-n shop --volume wal --in-place", "-n shop"])(
  "killing and rerunning `restore %s` never starts a pod on mixed data",
  (flags) =>
    simulate(1, async (sim) => {
      const { startCommand, wherry, remove, fileContents, contentsAfterRestart, write } =
        await startBackedUpDatabase(sim);
      const command = `restore /mnt/backups ${flags}`;
      const startedMs = sim.clock.now();
      await wherry("restore /mnt/backups -n shop --in-place");
      const stepMs = Math.ceil((sim.clock.now() - startedMs) / 5);
      for (let killAfterMs = stepMs, code = -1; code !== 0; killAfterMs += stepMs) {
        await contentsAfterRestart();
        await write("new");
        if (!flags.includes("--in-place")) await remove("statefulset/db pvc/data pvc/wal");
        let result: { code: number } | undefined;
        void startCommand(command, { killAfterMs }).then((each) => {
          result = each;
        });
        for (let waitedMs = 0; result === undefined || waitedMs < killAfterMs + 3000; waitedMs += 100) {
          await sim.clock.advance(100);
          for (const files of fileContents()) expect(["old old", "new new"]).toContain(files);
        }
        code = result.code;
        await wherry(command);
        expect(await contentsAfterRestart()).toEqual(["old old"]);
      }
    }),
);

test("a file that a restore has replaced is undeleted by its name, even after an interruption", () =>
  simulate(1, async (sim) => {
    const { wherry, startCommand, contentsAfterRestart } = await startBackedUpDatabase(sim);
    const output = await wherry("restore /mnt/backups -n shop --volume data --path f --in-place");
    expect(output).toContain("wherry undelete file data/f -n shop");
    expect(await contentsAfterRestart()).toEqual(["old new"]);
    expect(await wherry("undelete --list")).toContain("file/data/f");
    await wherry("undelete file data/f -n shop");
    expect(await contentsAfterRestart()).toEqual(["new new"]);
    const [, id] = /^(\w+) +shop +file/m.exec(await wherry("undelete --list")) ?? [];
    await sim.clock.complete(startCommand("undelete file f -n shop", { killAfterMs: 300 }), 60_000);
    await sim.clock.advance(10_000);
    await wherry(`undelete file f -n shop --id ${id}`);
    expect(await contentsAfterRestart()).toEqual(["old new"]);
  }));

test("a restore that would mix data from different times is rejected, unless the user allows it", () =>
  simulate(1, async (sim) => {
    const { wherry, runExpectingFailure, apply, remove, contentsAfterRestart, write, archive } =
      await startBackedUpDatabase(sim);
    const plan = await wherry("restore /mnt/backups -n shop --volume data --in-place --dry-run");
    expect(plan).toMatch(
      /is of this cluster.*\n.*data will be replaced with the data of \S+ \(wherry-.*\n.*wal will be/,
    );
    expect(await contentsAfterRestart()).toEqual(["new new"]);
    await wherry("restore /mnt/backups -n shop --volume data --in-place --allow-mixed");
    expect(await contentsAfterRestart()).toEqual(["old new"]);

    await remove("statefulset/db pvc/wal");
    expect(await runExpectingFailure("restore /mnt/backups -n shop")).toContain(
      "To restore all of them, add --in-place",
    );
    expect(await runExpectingFailure("restore /mnt/backups -n shop --volume wal")).toContain("data of different times");
    expect(await runExpectingFailure("restore /mnt/backups -n shop --volume wal --path f --in-place")).toContain(
      "does not exist",
    );
    await wherry("restore /mnt/backups -n shop --in-place");
    expect(await contentsAfterRestart()).toEqual(["old old"]);

    await apply(claim("index"), statefulSetWithClaims("data", "wal", "index"));
    await contentsAfterRestart();
    await write("new");
    expect(await runExpectingFailure(`restore ${archive} -n shop --in-place`)).toContain(
      "index has no data in the backup",
    );
    expect(await contentsAfterRestart()).toEqual(["new new"]);
  }));

test("a restore uses an earlier backup if the newest lacks the volume data or the claim", () =>
  simulate(1, async (sim) => {
    const { node, wherry, runExpectingFailure, contentsAfterRestart, backUp, archive } =
      await startBackedUpDatabase(sim);
    await backUp("--no-volumes");
    expect(await wherry("restore /mnt/backups -n shop --in-place")).toContain(
      `older data of ${archive.split("/").at(-1)}`,
    );
    expect(await contentsAfterRestart()).toEqual(["old old"]);
    await wherry("delete namespace shop");
    await backUp("--no-volumes");
    expect(await wherry("restore /mnt/backups -n shop")).toContain("The last backup with its data is");
    expect(await contentsAfterRestart()).toEqual(["old old"]);

    await sim.clock.complete(node.backups.disk.remove(archive.replace(".tar.gz.age", ".restic-key")), 10_000);
    expect(await runExpectingFailure(`restore ${archive} -n shop --in-place`)).toContain(".restic-key is missing");
    await wherry(`restore ${archive} -n shop --in-place --recover-key`);
  }));

test("another cluster's backup replaces existing data only with --from-other-cluster", () =>
  simulate(1, async (sim) => {
    const production = await startBackedUpDatabase(sim);
    const staging = await startCluster(sim, {
      name: "staging",
      address: "192.0.2.99",
      backups: production.node.backups,
    });
    expect(await staging.wherry("restore /mnt/backups -n shop")).toContain("ANOTHER CLUSTER");
    expect(await staging.contentsAfterRestart()).toEqual(["old old"]);
    await staging.write("staging");
    expect(await staging.runExpectingFailure("restore /mnt/backups -n shop --in-place")).toContain(
      "add --from-other-cluster",
    );
    const stagingArchive = await staging.backUp();

    expect(
      await production.runExpectingFailure(`restore ${stagingArchive} -n shop --volume data --in-place`),
    ).toContain("ANOTHER CLUSTER");
    expect(await production.contentsAfterRestart()).toEqual(["new new"]);
    await production.wherry("restore /mnt/backups -n shop --in-place");
    expect(await production.contentsAfterRestart()).toEqual(["old old"]);
    await production.wherry(`restore ${stagingArchive} -n shop --in-place --from-other-cluster`);
    expect(await production.contentsAfterRestart()).toEqual(["staging staging"]);
  }));

test("excluded files are left in place by a restore", () =>
  simulate(1, async (sim) => {
    const { wherry, apply, fileContents, contentsAfterRestart, write, backUp } = await startCluster(sim);
    await apply(claim("data", { "wherry.io/backup-exclude": "*.mp4" }), statefulSetWithClaims("data"));
    await write("old");
    await backUp();
    await apply(claim("data", { "wherry.io/backup-exclude": "/cache" }));
    const files = ["f", "a.mp4", "cache", "other"];
    for (const file of files) await write("new", file);
    await wherry("restore /mnt/backups -n shop --in-place");
    await contentsAfterRestart();
    expect(files.flatMap(fileContents)).toEqual(["old", "new", "new", ""]);
  }));

test("a restored copy of a namespace does not start workloads that would write to the original's host path", () =>
  simulate(1, async (sim) => {
    const { node, wherry, apply, backUp } = await startCluster(sim);
    const volumes = [{ name: "data", hostPath: { path: "/srv/db", type: "DirectoryOrCreate" } }];
    const job = { template: { spec: { ...template(volumes).spec, restartPolicy: "OnFailure" } } };
    const metadata = { name: "db" };
    await apply(
      ...["Deployment", "StatefulSet", "DaemonSet"].map((kind) => workload(kind, volumes)),
      { apiVersion: "v1", kind: "Pod", metadata, spec: template(volumes).spec },
      { apiVersion: "batch/v1", kind: "Job", metadata, spec: job },
      {
        apiVersion: "batch/v1",
        kind: "CronJob",
        metadata,
        spec: { schedule: "* * * * *", jobTemplate: { spec: job } },
      },
    );
    const uidIn = (namespace: string) => wherry(`get -n ${namespace} statefulset/db -o jsonpath={.metadata.uid}`);
    const owner = {
      apiVersion: "apps/v1",
      kind: "StatefulSet",
      name: "db",
      controller: true,
      uid: await uidIn("shop"),
    };
    await apply({
      apiVersion: "v1",
      kind: "Secret",
      metadata: { ...metadata, ownerReferences: [owner] },
      data: { key: "a2V5" },
    });
    await backUp();
    const output = await wherry("restore /mnt/backups -n shop --new-name copy");
    expect(output.match(/would write to the original's \/srv\/db/g)).toHaveLength(6);
    await sim.clock.advance(130_000);
    expect([...node.docker.containers.values()].filter(({ config }) => config.pod.namespace === "copy")).toEqual([]);
    expect(await wherry("get -n copy secret/db -o jsonpath={.data.key},{.metadata.ownerReferences[0].uid}")).toBe(
      `a2V5,${await uidIn("copy")}`,
    );
  }));

const bindMount = (name: string, path = `/srv/${name}`) => ({ name, hostPath: { path, type: "DirectoryOrCreate" } });
const claimVolume = (name: string) => ({ name, persistentVolumeClaim: { claimName: name } });
function composeService(volumes: readonly { name: string }[], name = "db") {
  const labels = { "compose.wherry.io/project": "shop", "app.kubernetes.io/name": name };
  const spec = { selector: { matchLabels: labels }, template: { ...template(volumes), metadata: { labels } } };
  return { ...workload("Deployment", volumes), metadata: { name }, spec };
}

async function startBackedUpProject(sim: Simulation, ...volumes: { name: string }[]) {
  const shop = await startCluster(sim);
  const claims = volumes.filter((volume) => !("hostPath" in volume)).map(({ name }) => claim(name));
  await shop.apply(...claims, composeService(volumes));
  await shop.write("old");
  await shop.backUp();
  await shop.write("new");
  return shop;
}

/** Injects one failure: the next attempt to move a directory that matches `source` to the trash fails. */
function failNextTrashMove({ storageDirectories }: SimulatedNode, source: RegExp): void {
  const move = storageDirectories.move.bind(storageDirectories);
  storageDirectories.move = (from, to) => {
    if (!source.test(from)) return move(from, to);
    storageDirectories.move = move;
    return Promise.reject(new Error("EIO"));
  };
}

test.each([
  ["a claim", claimVolume("wal"), "pvc wal"],
  ["a bind mount", bindMount("wal"), "path /srv/wal"],
])(
  "a restore of a bind mount and %s that fails halfway can be finished, and then undone as a whole",
  (_, wal, undeleteTarget) =>
    simulate(1, async (sim) => {
      const { node, wherry, runExpectingFailure, contentsAfterRestart } = await startBackedUpProject(
        sim,
        bindMount("data"),
        wal,
      );
      failNextTrashMove(node, /wal$/);
      expect(await runExpectingFailure("restore /mnt/backups -n shop --in-place")).toContain("is unfinished");
      expect(await runExpectingFailure("restore /mnt/backups -n shop")).toContain("is held");
      await sim.clock.advance(5000);
      await wherry("restore /mnt/backups -n shop --in-place");
      expect(await contentsAfterRestart()).toEqual(["old old"]);
      await wherry(`undelete ${undeleteTarget} -n shop --replace`);
      expect(await contentsAfterRestart()).toEqual(["new new"]);
    }),
);

test("a bind mount can be restored from an earlier backup if the latest backup was taken while the project was stopped", () =>
  simulate(1, async (sim) => {
    const { wherry, runExpectingFailure, apply, remove, contentsAfterRestart, write, backUp } =
      await startBackedUpProject(sim, bindMount("data"), claimVolume("wal"));
    await remove("deployment/db");
    await backUp();
    expect(await wherry("restore /mnt/backups -n shop")).toContain("To restore it, add --volume /srv/data");
    await apply(composeService([bindMount("data"), claimVolume("wal")]));
    await write("newest");
    expect(await runExpectingFailure("restore /mnt/backups -n shop --in-place")).toContain(
      "/srv/data has no data in the backup",
    );
    expect(await contentsAfterRestart()).toEqual(["newest newest"]);
    await wherry("restore /mnt/backups -n shop --volume /srv/data --in-place");
    expect(await contentsAfterRestart()).toEqual(["old old"]);
  }));

test("a restore in place fails if the service now mounts another directory", () =>
  simulate(1, async (sim) => {
    const { wherry, runExpectingFailure, apply, remove, contentsAfterRestart } = await startBackedUpProject(
      sim,
      bindMount("data"),
    );
    await apply(composeService([bindMount("data", "/opt/data")]));
    await contentsAfterRestart();
    expect(await runExpectingFailure("restore /mnt/backups -n shop --in-place")).toContain(
      "would not use the restored data",
    );
    expect(await wherry("restore /mnt/backups -n shop --volume /srv/data --in-place")).toContain("no longer mounts it");
    await remove("deployment/db");
    await wherry("restore /mnt/backups -n shop");
    expect(await contentsAfterRestart()).toEqual(["old"]);
  }));

test.each([claimVolume("data"), bindMount("data")])(
  "a service is not restored if a renamed service now uses its volume %j",
  (data) =>
    simulate(1, async (sim) => {
      const { wherry, runExpectingFailure, apply, remove, contentsAfterRestart } = await startBackedUpProject(
        sim,
        data,
      );
      await remove("deployment/db");
      await apply(composeService([data], "postgres"));
      expect(await runExpectingFailure("restore /mnt/backups -n shop")).toContain(
        "deployment/postgres of namespace shop now uses",
      );
      expect(await runExpectingFailure("restore /mnt/backups -n shop --allow-mixed")).toContain(
        "add --allow-second-writer",
      );
      await wherry("restore /mnt/backups -n shop --allow-second-writer");
      expect(await contentsAfterRestart()).toHaveLength(2);
    }),
);

const restoreCommands = ["restore /mnt/backups -n shop", "undelete namespace shop"];

test.each(restoreCommands)("%s does not merge into a namespace that was re-created for other users", (command) =>
  simulate(1, async (sim) => {
    const { wherry, runExpectingFailure, remove, backUp } = await startBackedUpProject(sim, claimVolume("data"));
    const grant = (user: string) => wherry(`create rolebinding ${user} -n shop --clusterrole edit --user ${user}`);
    await grant("alice");
    await wherry("create secret generic password -n shop --from-literal a=b");
    await backUp();
    await grant("colleague");
    await wherry("restore /mnt/backups -n shop");
    await remove("namespace/shop");
    await wherry("create namespace shop");
    await grant("alice");
    await grant("bob");
    expect(await runExpectingFailure(command)).toContain("did not have: User bob (rolebinding/bob). They");
    expect(await wherry("get secrets,pvc -n shop -o name")).toBe("");
    expect(await wherry(`${command} --allow-new-users`)).toContain("secrets/password");
  }),
);

test.each(restoreCommands)(
  "%s does not restore RoleBindings that would expose objects in the re-created namespace",
  (command) =>
    simulate(1, async (sim) => {
      const { wherry, runExpectingFailure, remove, backUp } = await startBackedUpProject(sim, claimVolume("data"));
      await wherry("create rolebinding alice -n shop --clusterrole edit --user alice");
      await wherry("create secret generic password -n shop --from-literal a=b");
      await backUp();
      await remove("namespace/shop");
      await wherry("create namespace shop");
      await wherry("create secret generic password -n shop --from-literal a=b");
      await wherry("create secret generic payroll -n shop --from-literal a=b");
      expect(await runExpectingFailure(command)).toContain(
        "secrets/payroll. These old users would get access to them: User alice",
      );
      await wherry("delete secret payroll -n shop");
      expect(await wherry(command)).toContain("rolebindings/alice");
    }),
);

test("a restore with --new-name does not merge into another team's namespace, but can be repeated for the same copy", () =>
  simulate(1, async (sim) => {
    const { wherry, runExpectingFailure, backUp } = await startBackedUpProject(sim, claimVolume("data"));
    await wherry("create rolebinding app -n shop --clusterrole view --serviceaccount shop:app");
    await backUp();
    await wherry("create namespace blog");
    await wherry("create rolebinding bob -n blog --clusterrole edit --user bob");
    const copyTo = (name: string) => `restore /mnt/backups -n shop --new-name ${name}`;
    expect(await runExpectingFailure(copyTo("blog"))).toContain("blog already exists, and has users");
    expect(await wherry("get pvc -n blog -o name")).toBe("");
    await wherry(copyTo("copy"));
    await wherry(copyTo("copy"));
    await wherry(`${copyTo("blog")} --allow-new-users`);
  }));

test.each(restoreCommands)("%s reports the hostnames and ports that another namespace has taken", (command) =>
  simulate(1, async (sim) => {
    const { wherry, remove, backUp } = await startBackedUpProject(sim, claimVolume("data"));
    const publish = async (namespace: string) => {
      const metadata = { namespace, name: "web" };
      const objects = [
        { apiVersion: "v1", kind: "Service", metadata, spec: { type: "LoadBalancer", ports: [{ port: 8099 }] } },
        { apiVersion: "networking.k8s.io/v1", kind: "Ingress", metadata, spec: { rules: [{ host: "shop.test" }] } },
        { apiVersion: "gateway.networking.k8s.io/v1", kind: "HTTPRoute", metadata, spec: { hostnames: ["shop.test"] } },
      ];
      for (const object of objects) await wherry("create -f -", JSON.stringify(object));
    };
    await publish("shop");
    await backUp();
    await remove("namespace/shop");
    await wherry("create namespace blog");
    await publish("blog");
    await wherry("wait -n blog service/web --for condition=PortsHeld");
    await wherry("wait namespace/blog --for jsonpath={.metadata.annotations.wherry\\.io/hosts}");
    const output = await wherry(command);
    expect(output).toContain('the host shop.test of ingresses/web belongs to namespace "blog"');
    expect(output).toContain('the host shop.test of httproutes/web belongs to namespace "blog"');
    expect(output).toContain('the port 8099/TCP of services/web is held by a Service in namespace "blog"');
  }),
);

test("a namespace is not restored onto a bind mount that another namespace has started to use", () =>
  simulate(1, async (sim) => {
    const { wherry, runExpectingFailure, remove, contentsAfterRestart, backUp } = await startBackedUpProject(
      sim,
      bindMount("data"),
    );
    await remove("namespace/shop");
    await wherry("create namespace other");
    await wherry("apply -n other -f -", JSON.stringify(composeService([bindMount("data")])));
    await contentsAfterRestart();
    const commands = ["restore /mnt/backups -n shop", "undelete namespace shop"];
    for (const command of commands) expect(await runExpectingFailure(command)).toContain("of namespace other now uses");
    expect(await runExpectingFailure("undelete namespace shop --allow-mixed")).toContain("add --allow-second-writer");
    await wherry("undelete namespace shop --allow-second-writer");
    await contentsAfterRestart();
    await backUp();
    for (const command of commands.toReversed()) {
      await remove("namespace/shop");
      await wherry(command);
      expect(await contentsAfterRestart()).toEqual(["new", "new"]);
    }
  }));

test("a workload is not restored while a copy of it uses the same host path", () =>
  simulate(1, async (sim) => {
    const { wherry, runExpectingFailure, apply, remove, contentsAfterRestart, backUp } = await startCluster(sim);
    const db = workload("Deployment", [bindMount("data")]);
    await apply(db);
    await backUp();
    await remove("namespace/shop");
    await wherry("create namespace other");
    await wherry("apply -n other -f -", JSON.stringify(db));
    await contentsAfterRestart();
    for (const command of ["restore /mnt/backups -n shop", "undelete namespace shop"])
      expect(await runExpectingFailure(command)).toContain("of namespace other now uses");
    await wherry("delete -n other deployment/db");
    await wherry("apply -n other -f -", JSON.stringify(db).replace("nginx:1", "reader:1"));
    await contentsAfterRestart();
    await wherry("restore /mnt/backups -n shop");
  }));

test.each([claimVolume("wal"), bindMount("wal")])(
  "the volumes of a stopped project still form a group (second volume: %j)",
  (wal) =>
    simulate(1, async (sim) => {
      const { wherry, runExpectingFailure, apply, remove, contentsAfterRestart, write, backUp } =
        await startBackedUpProject(sim, claimVolume("data"), wal);
      const db = composeService([claimVolume("data"), wal]);
      await remove("deployment/db");
      await backUp();
      await apply(db);
      await write("newest");
      await remove("deployment/db");
      const command = "restore /mnt/backups -n shop --volume data --in-place";
      if ("hostPath" in wal) expect(await runExpectingFailure(command)).toContain("last used together with /srv/wal");
      else await wherry(command);
      await apply(db);
      expect(await contentsAfterRestart()).toEqual(["hostPath" in wal ? "newest newest" : "new new"]);
    }),
);

test("a bind mount that has always been empty does not stop a restore of missing objects", () =>
  simulate(1, async (sim) => {
    const { wherry, remove, contentsAfterRestart } = await startBackedUpProject(
      sim,
      claimVolume("data"),
      bindMount("inbox"),
    );
    await remove("deployment/db");
    await wherry("restore /mnt/backups -n shop");
    expect(await contentsAfterRestart()).toEqual(["new"]);
  }));

test("a bind mount that had only empty files is restored", () =>
  simulate(1, async (sim) => {
    const { node, wherry, apply, write, backUp, contentsAfterRestart } = await startCluster(sim);
    await apply(composeService([bindMount("data")]));
    await write("");
    await backUp();
    await node.files.removeTree("/srv/data/f");
    await wherry("restore /mnt/backups -n shop");
    await contentsAfterRestart();
    expect(node.files.text("/srv/data/f")).toBe("");
  }));

test("a restore that skips an excluded PVC can be undone without --allow-mixed", () =>
  simulate(1, async (sim) => {
    const { wherry, apply, contentsAfterRestart, write, backUp } = await startCluster(sim);
    await apply(claim("data"), claim("cache", { "wherry.io/backup": "false" }), statefulSetWithClaims("data", "cache"));
    await write("old");
    await backUp();
    await write("new");
    expect(await wherry("restore /mnt/backups -n shop --in-place")).not.toContain("--allow-mixed");
    await wherry("undelete pvc data -n shop --replace");
    expect(await contentsAfterRestart()).toEqual(["new"]);
  }));

test("a restore reports when undoing it needs --allow-mixed", () =>
  simulate(1, async (sim) => {
    const { wherry, contentsAfterRestart, write, backUp } = await startBackedUpProject(
      sim,
      claimVolume("data"),
      bindMount("wal"),
    );
    await backUp("--no-bind-mounts");
    await write("newest");
    expect(await wherry("restore /mnt/backups -n shop --in-place")).toContain("add --allow-mixed to each");
    await wherry("undelete pvc data -n shop --replace --allow-mixed");
    expect(await contentsAfterRestart()).toEqual(["newest newest"]);
  }));

const barePod = (volume: { name: string }, annotations = {}) => ({
  apiVersion: "v1",
  kind: "Pod",
  metadata: { name: "other", annotations },
  spec: { ...template([volume]).spec, restartPolicy: "OnFailure" },
});
const job = { apiVersion: "batch/v1", kind: "Job", metadata: { name: "other" } };
const podWithDump = barePod(bindMount("data"), { "wherry.io/backup-dump-command": "dump" });

test.each([
  ["a bare pod", claimVolume("data"), barePod(claimVolume("data"))],
  ["a Job", claimVolume("data"), { ...job, spec: { template: { spec: barePod(claimVolume("data")).spec } } }],
  ["a mount of a subdirectory", bindMount("data"), composeService([bindMount("data", "/srv/data/base")], "other")],
  [
    "a mount of the parent directory",
    bindMount("data", "/srv/shop/data"),
    composeService([bindMount("data", "/srv/shop")], "other"),
  ],
  [
    "a pod with another image and a backup dump command",
    bindMount("data"),
    JSON.parse(JSON.stringify(podWithDump).replace("nginx:1", "fork:1")),
  ],
])("a service is not restored while another workload writes to its data: %s", (_, data, other) =>
  simulate(1, async (sim) => {
    const { runExpectingFailure, apply, remove } = await startBackedUpProject(sim, data);
    await remove("deployment/db");
    await apply(other);
    expect(await runExpectingFailure("restore /mnt/backups -n shop")).toContain("/other of namespace shop now uses");
  }),
);

async function startTwoBackedUpServices(sim: Simulation) {
  const shop = await startCluster(sim);
  await shop.apply(
    claim("data"),
    claim("wal"),
    composeService([claimVolume("data")]),
    composeService([claimVolume("wal")], "log"),
  );
  await shop.write("old");
  await shop.backUp();
  await shop.write("new");
  return shop;
}

test("a restore changes no group if the backup data of the last group is damaged", () =>
  simulate(1, async (sim) => {
    const { node, runExpectingFailure, contentsAfterRestart } = await startTwoBackedUpServices(sim);
    const open = node.restic.open.bind(node.restic);
    let count = 0;
    node.restic.open = (...args) => {
      const repository = open(...args);
      const restore = repository.restore.bind(repository);
      repository.restore = (...request) => {
        node.restic.isDamaged = ++count > 1;
        return restore(...request);
      };
      return repository;
    };
    expect(await runExpectingFailure("restore /mnt/backups -n shop --in-place")).toContain("is damaged");
    expect(await contentsAfterRestart()).toEqual(["new", "new"]);
    expect([...node.files.directories.keys()].filter((path) => path.includes("/.restore-"))).toEqual([]);
  }));

test("a restore of two groups that fails partway prints the command to continue", () =>
  simulate(1, async (sim) => {
    const { node, wherry, runExpectingFailure, contentsAfterRestart } = await startTwoBackedUpServices(sim);
    failNextTrashMove(node, /data$/);
    const [, command = ""] =
      /Not restored: volume wal\. .*: wherry (.*)/.exec(
        await runExpectingFailure("restore /mnt/backups -n shop --in-place"),
      ) ?? [];
    failNextTrashMove(node, /wal$/);
    expect(command).toContain("--volume wal --timeout 5m --in-place");
    expect(await runExpectingFailure("restore /mnt/backups -n shop --in-place")).toMatch(
      /Restored before the failure: volume data\./,
    );
    await wherry(command);
    expect(await contentsAfterRestart()).toEqual(["old", "old"]);
  }));

test.each(["stopping db", "data restored with"])(
  'after Ctrl-C at "%s", a restore of two groups prints a command that finishes both',
  (interruptAt) =>
    simulate(1, async (sim) => {
      const { startCommand, wherry, contentsAfterRestart } = await startTwoBackedUpServices(sim);
      const interrupted = startCommand("restore /mnt/backups -n shop --in-place", { interruptAt });
      const { stderr } = await sim.clock.complete(interrupted, 600_000);
      const [, command = stderr] = /note: the restore is unfinished.* run: wherry (.*)/.exec(stderr) ?? [];
      // The hold's command is the one that `wherry why` shows.
      if (interruptAt === "stopping db") expect(await wherry("get pv -o json")).toContain(`wherry ${command}\\"`);
      await sim.clock.advance(5000);
      expect(await wherry(command)).toMatch(/^Restored \d volumes? of shop/m);
      expect(await contentsAfterRestart()).toEqual(["old", "old"]);
    }),
);
