/**
 * Tests restoring bind mounts and volume groups with the CLI, both on a new host and in place. A group consists of the
 * volumes that one workload uses, which must be restored together.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { sleep } from "../../env/clock.ts";
import { runWherry } from "../command_line.ts";
import { loadLazyModules } from "../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";
import { enrol } from "./relay/enrol.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);
await loadLazyModules();

const bindMountPath = "/srv/shop/pgdata";
const planFile = "/var/lib/wherry/restore-plan.json";

/** The manifests of a Compose service with a bind mount, a local volume and a replicated volume. */
const shopManifests = `
kind: StorageClass
apiVersion: storage.k8s.io/v1
metadata: { name: pool }
provisioner: replicated.wherry.io
volumeBindingMode: WaitForFirstConsumer
---
kind: PersistentVolumeClaim
apiVersion: v1
metadata: { name: wal }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
---
kind: PersistentVolumeClaim
apiVersion: v1
metadata: { name: index }
spec: { storageClassName: pool, accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
---
kind: Deployment
apiVersion: apps/v1
metadata: { name: db }
spec:
  strategy: { type: Recreate }
  selector: { matchLabels: { app.kubernetes.io/name: db } }
  template:
    metadata: { labels: { app.kubernetes.io/name: db, compose.wherry.io/project: shop } }
    spec:
      nodeSelector: { kubernetes.io/hostname: n1 }
      terminationGracePeriodSeconds: 1
      containers:
        - name: db
          image: "nginx:1"
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: wal, mountPath: /wal }
            - { name: index, mountPath: /index }
            - { name: config, mountPath: /config, readOnly: true }
      volumes:
        - { name: data, hostPath: { path: ${bindMountPath}, type: DirectoryOrCreate } }
        - { name: wal, persistentVolumeClaim: { claimName: wal } }
        - { name: index, persistentVolumeClaim: { claimName: index } }
        - { name: config, hostPath: { path: /srv/shop/config, type: DirectoryOrCreate } }
`;

function createHost(sim: Simulation, name: string, previousNode?: SimulatedNode) {
  const { clock } = sim;
  const node = new SimulatedNode(sim, {
    name,
    ...(previousNode && { backups: previousNode.backups, address: "198.51.100.9" }),
  });
  const run = async (argv: string | string[], options = {}) => {
    // Keep a short timer pending while the command runs, so that the virtual clock advances in small steps. If no
    // server is running, there may be no other timers. The clock would then jump straight to the timeout while the
    // command is waiting for a module to load.
    const done = new AbortController();
    void (async () => {
      while (!done.signal.aborted) await sleep(clock, 100, done.signal);
    })();
    const command = runWherry(sim, node, typeof argv === "string" ? argv.split(" ") : argv, options);
    return clock.complete(command, 600_000).finally(() => done.abort());
  };
  const wherry = async (argv: string | string[], input = "") => {
    const result = await run(argv, { input });
    expect(result).toMatchObject({ code: 0 });
    return result.stdout + result.stderr;
  };
  const runningContainers = (name = "db") =>
    [...node.docker.containers.values()].filter(({ state, config }) => state === "running" && config.name === name);
  const dataFilePaths = () =>
    runningContainers().flatMap(({ config }) =>
      ["/data", "/wal", "/index"].map(
        (path) => `${config.mounts.find(({ containerPath }) => containerPath === path)?.hostPath}/file`,
      ),
    );
  /** The contents of the file in each of the database's three directories. Empty while the database is not running. */
  const fileContents = () => dataFilePaths().map((path) => node.files.text(path));
  /** Advances the clock until the database runs, for at most `ms`, and returns the file contents that it sees. */
  const waitForFileContents = async (ms: number) => {
    for (let waited = 0; waited < ms && fileContents().length === 0; waited += 10) await clock.advance(10);
    return fileContents();
  };
  const write = async (text: string, paths = dataFilePaths()) => {
    for (const path of paths) await node.files.writeFile(path, Buffer.from(text), 0o644);
  };
  const startServer = () => clock.complete(node.start(), 60_000);
  const cutPower = () => {
    node.cutPower();
    node.docker.restart();
  };
  return {
    node,
    run,
    wherry,
    runningContainers,
    fileContents,
    waitForFileContents,
    write,
    start: startServer,
    cutPower,
  };
}

async function startShop(sim: Simulation) {
  const host = createHost(sim, "n1");
  await host.start();
  await host.wherry("apply -f -", shopManifests);
  await host.waitForFileContents(60_000);
  await host.write("saved");
  return host;
}

async function backUpShopAndReplaceHost(sim: Simulation, backupCommand = "backup now --to /mnt/backups --volumes") {
  const old = await startShop(sim);
  await old.wherry(backupCommand);
  await sim.clock.advance(60_000);
  old.cutPower();
  return createHost(sim, "spare", old.node);
}

const allSaved = ["saved", "saved", "saved"];

test("a group is restored from the last backup that contains it, despite power cuts", () =>
  simulate(1, async (sim) => {
    const old = await startShop(sim);
    const [firstBackupPath] = (await old.wherry("backup now --to /mnt/backups --volumes")).split(" ");
    await sim.clock.advance(2000);
    await old.wherry("backup now --to /mnt/backups --no-volumes");
    old.cutPower();
    const { node, wherry, waitForFileContents, start, cutPower } = createHost(sim, "spare", old.node);
    const output = await wherry("restore /mnt/backups");
    const linesFromFirstBackup = output
      .split("\n")
      .filter((line) => line.endsWith(`(${firstBackupPath?.replace(/.*\//, "")})`));
    expect(linesFromFirstBackup.map((line) => line.split(":")[0]?.trim()).sort()).toEqual([
      "bind mount /srv/shop/config of default",
      `bind mount ${bindMountPath} of default`,
      "image nginx",
      "volume default/index",
      "volume default/wal",
    ]);
    expect(output).not.toMatch(/NOT IN BACKUPS.*\/srv\/shop\/config/);
    for (let uptimeMs = 20; ; uptimeMs += 90) {
      node.start().catch(() => undefined);
      const contents = await waitForFileContents(uptimeMs);
      if (contents.length > 0) expect(contents).toEqual(allSaved);
      cutPower();
      if (contents.length > 0 || uptimeMs > 2500) break;
    }
    await start();
    expect(await waitForFileContents(120_000)).toEqual(allSaved);
    await sim.clock.advance(5000);
    expect(await sim.clock.complete(node.disk.exists(planFile), 1000)).toBe(false);
  }));

test("a restored cluster's first scheduled backup waits until the data is restored", () =>
  simulate(1, async (sim) => {
    const { node, wherry, waitForFileContents, start } = await backUpShopAndReplaceHost(
      sim,
      "backup schedule @daily --to /mnt/backups --keep 1",
    );
    await wherry("restore /mnt/backups");
    node.restic.commandMs = 10_000;
    await start();
    await wherry("backup adopt");
    await sim.clock.advance(50_000);
    node.restic.commandMs = 50;
    expect(await waitForFileContents(120_000)).toEqual(allSaved);
    await sim.clock.advance(60_000);
    const { data } = JSON.parse(await wherry("get configmap wherry-backup -n kube-system -o json"));
    expect([data.problem, data.volumeProblem, data.paused, data.restored]).toEqual(Array(4).fill(undefined));
    expect((await wherry("backup list /mnt/backups")).match(/\S+\.age/g)).toEqual([data.file]);
    const { items } = JSON.parse(await wherry("volume list -o json"));
    expect(items).toMatchObject([{ lastBackupResult: "good" }, { lastBackupResult: "good" }]);
  }));

const slowDatabase = (startupMs: number) => `
kind: Deployment
apiVersion: apps/v1
metadata: { name: slow }
spec:
  selector: { matchLabels: { app: slow } }
  template:
    metadata:
      labels: { app: slow }
      annotations: { wherry.io/backup-dump-command: '["sim", "print", "rows", "exit", "0"]' }
    spec:
      initContainers: [{ name: recover, image: "nginx:1", command: [sim, sleep, "${startupMs}", exit, "0"] }]
      containers: [{ name: slow, image: "nginx:1" }]`;

test.each([
  ["until a database with a dump command has started", 40_000, 80_000, undefined],
  ["at most ten minutes for a database", 3_600_000, 660_000, expect.stringContaining("its pod is not running")],
])("a restored cluster's first scheduled backup waits %s", (_, startupMs, elapsedMs, volumeProblem) =>
  simulate(1, async (sim) => {
    const old = createHost(sim, "n1");
    await old.start();
    await old.wherry("apply -f -", slowDatabase(startupMs));
    await old.wherry("backup schedule @daily --to /mnt/backups");
    await sim.clock.advance(30_000);
    old.cutPower();
    const { wherry, start } = createHost(sim, "spare", old.node);
    await wherry("restore /mnt/backups");
    await start();
    await wherry("backup adopt");
    await sim.clock.advance(elapsedMs);
    const { data } = JSON.parse(await wherry("get configmap wherry-backup -n kube-system -o json"));
    expect([data.restored, data.volumeProblem]).toEqual([undefined, volumeProblem]);
  }),
);

test("a restored cluster writes nothing to the original's destination until it adopts the backups", () =>
  simulate(1, async (sim) => {
    const schedule = "backup schedule @daily --to /mnt/backups";
    const { run, wherry, waitForFileContents, start } = await backUpShopAndReplaceHost(sim, schedule);
    const archives = async () => (await wherry("backup list /mnt/backups")).match(/\S+\.age/g);
    expect(await wherry("restore /mnt/backups")).toContain("are paused");
    await start();
    await waitForFileContents(120_000);
    for (const changes of [[], ["backup schedule --keep 3"], ["backup schedule --off", `${schedule}/`]]) {
      for (const change of changes) await wherry(change);
      await sim.clock.advance(20_000);
      expect(await run("status")).toMatchObject({ code: 1, stdout: expect.stringContaining("PAUSED") });
    }
    const refused = { code: 1, stderr: expect.stringContaining("wherry backup adopt") };
    expect(await run("backup now --to /mnt/backups")).toMatchObject(refused);
    expect(await archives()).toHaveLength(1);
    await wherry("backup adopt");
    await sim.clock.advance(40_000);
    expect(await archives()).toHaveLength(2);
    expect((await run("status")).stdout).toMatch(/last taken \S+ by the schedule/);
  }));

test.each([
  ["restore /mnt/backups", "No\n", true],
  ["restore /mnt/backups --practice", "y\n", true],
  ["restore /mnt/backups", "\n", false],
  ["restore /mnt/backups", "nope\n", false],
])("after %p and the answer %p, the cluster is in quarantine: %p", (command, input, isPractice) =>
  simulate(1, async (sim) => {
    const { run, wherry, start } = await backUpShopAndReplaceHost(sim, "backup schedule @daily --to /mnt/backups");
    const { stdout } = await run(command, { input, isTerminal: true });
    expect(stdout).toContain("are paused");
    await start();
    const quarantined = async () => (await wherry("get networkpolicies -A")).match(/^\S+(?= +wherry-quarantine)/gm);
    if (!isPractice) return expect(await quarantined()).toBeNull();
    expect(await quarantined()).toContainValues(["default", "kube-system"]);
    const spec = { hostNetwork: true, containers: [{ name: "mail", image: "mail:1" }] };
    const pod = JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata: { name: "mail" }, spec });
    expect((await run("create -f -", { input: pod })).stderr).toContain("cannot cover the host's network");
    await wherry(command.includes("--practice") ? "backup end-quarantine" : "backup adopt");
    expect(await quarantined()).toBeNull();
    expect(await run("create -f -", { input: pod })).toMatchObject({ code: 0 });
  }),
);

test.each([
  ["yes\n", true],
  ["\n", false],
])("after the answer %p, a restored cluster dials the relay with a new claim at once: %p", (input, dials) =>
  simulate(1, async (sim) => {
    const old = createHost(sim, "n1");
    await old.start();
    const post = (path: string, body: object, method = "POST") => {
      const headers = { authorization: `Bearer ${old.node.token}`, "content-type": "application/json" };
      const request = { method, headers, body: JSON.stringify(body) };
      const response = old.node.http.client().fetch(`https://127.0.0.1:6443${path}`, request);
      return sim.clock.complete(
        response.then((one) => one.text()),
        10_000,
      );
    };
    const { claim } = JSON.parse(await enrol({ post })).relay;
    await old.wherry("relay publish api");
    await old.wherry("backup now --to /mnt/backups --no-volumes");
    old.cutPower();
    const { node, run, wherry, start } = createHost(sim, "spare", old.node);
    const { stdout } = await run("restore /mnt/backups", { input, isTerminal: true });
    expect(stdout).toMatch(/the relay passes these again.*: port 6443\n.*Does this cluster replace/s);
    expect(stdout.includes("does not dial the relay")).toBe(!dials);
    const claims: string[] = [];
    const apply = node.proxy.apply.bind(node.proxy);
    node.proxy.apply = (state) => {
      if (state.publicRelay !== undefined) claims.push(state.publicRelay.roster.claim);
      return apply(state);
    };
    await start();
    await sim.clock.advance(5000);
    expect(claims.length > 0).toBe(dials);
    if (!dials) await wherry("backup adopt");
    await sim.clock.advance(1000);
    expect(node.proxy.state?.publicRelay?.ports).toMatchObject([{ isApi: true }]);
    expect(claims).not.toContain(claim);
  }),
);

test("a cluster is not restored on a host whose LAN is in the cluster's ranges", () =>
  simulate(1, async (sim) => {
    const { node, run } = await backUpShopAndReplaceHost(sim);
    node.routes = [{ cidr: "10.42.0.0/24", hasGateway: false }];
    const stderr = expect.stringContaining("inside the cluster's address range for pods");
    expect(await run("restore /mnt/backups")).toMatchObject({ code: 2, stderr });
    node.routes = [];
    expect(await run("restore /mnt/backups")).toMatchObject({ code: 0 });
  }));

test("a backup that is still running is marked, and not chosen", () =>
  simulate(1, async (sim) => {
    const { node, wherry } = await startShop(sim);
    const [finished] = /wherry-\S+\.age/.exec(await wherry("backup now --to /mnt/backups --volumes")) ?? [];
    await sim.clock.advance(2000);
    node.restic.commandMs = 10_000;
    await wherry("backup schedule @daily --to /mnt/backups");
    const list = () => wherry("backup list /mnt/backups");
    for (let i = 0; i < 30 && (await list()).match(/\.age/g)?.length === 1; i++) await sim.clock.advance(2000);
    expect((await list()).match(/\(running\)/g)).toHaveLength(1);
    for (const command of ["restore /mnt/backups -n default --dry-run", "backup verify /mnt/backups"])
      expect(await wherry(`${command} --no-volumes`)).toContain(`Using ${finished}`);
  }));

test("a restore under another node name changes Jobs, old ReplicaSets and the trash too", () =>
  simulate(1, async (sim) => {
    const old = await startShop(sim);
    const containers = [{ name: "step", image: "nginx:1" }];
    const template = { spec: { restartPolicy: "Never", nodeSelector: { "kubernetes.io/hostname": "n1" }, containers } };
    const job = { apiVersion: "batch/v1", kind: "Job", metadata: { name: "step" }, spec: { suspend: true, template } };
    await old.wherry("apply -f -", JSON.stringify(job));
    await old.wherry("create namespace gone");
    await old.wherry("apply -n gone -f -", JSON.stringify(job));
    await old.wherry("delete namespace gone");
    await old.wherry("backup now --to /mnt/backups --volumes");
    old.cutPower();
    const { wherry, waitForFileContents, start } = createHost(sim, "spare", old.node);
    await wherry("restore /mnt/backups");
    await start();
    expect(await waitForFileContents(120_000)).toEqual(allSaved);
    expect(await wherry("get jobs,deployments,replicasets,pods -o json")).not.toMatch(/\bn1\b/);
    expect(await wherry("get csistoragecapacities -A")).not.toMatch(/\bn1\b/);
    await wherry("undelete namespace gone");
    expect(await wherry("get job step -n gone -o jsonpath={.spec.template.spec.nodeSelector}")).toContain("spare");
  }));

test("a restore names the bind mounts and volumes that only an earlier backup has", () =>
  simulate(1, async (sim) => {
    const old = await startShop(sim);
    await old.wherry("backup now --to /mnt/backups --volumes");
    await old.wherry("delete deployment/db pvc/wal");
    await sim.clock.advance(10_000);
    expect(await old.wherry("restore /mnt/backups -n default --in-place --dry-run")).toMatch(
      /trash has newer data.* wal/,
    );
    await old.wherry("backup now --to /mnt/backups --volumes");
    expect(await old.wherry("backup verify /mnt/backups")).toContain("intact");
    expect(await old.wherry("restore /mnt/backups -n default")).toContain("add --volume wal");
    old.cutPower();
    const { wherry } = createHost(sim, "spare", old.node);
    expect(await wherry("restore /mnt/backups")).toContain(`-n default --volume ${bindMountPath}`);
  }));

test.each(["moved away", "accepted"])(
  "existing files at a bind mount block the restore until they are %s",
  (resolution) =>
    simulate(1, async (sim) => {
      const { node, run, wherry, waitForFileContents, write, start } = await backUpShopAndReplaceHost(sim);
      await write("found", [`${bindMountPath}/file`]);
      expect(await wherry("restore /mnt/backups")).toContain("this host already has files there");
      await start();
      expect(await waitForFileContents(20_000)).toEqual([]);
      const { stdout } = await run("why deployment/db");
      expect(stdout.replace(/\s+/g, " ")).toContain(
        `already has data for bind mount ${bindMountPath} of default, but none for`,
      );
      // `wherry why` suggests a patch command that accepts the existing files and lets the pod start.
      const [, command = "", patch = ""] = /run: wherry (patch .*?) '(.*?)'/.exec(stdout.replace(/\s+/g, " ")) ?? [];
      const rejectedRestore = await run("restore /mnt/backups -n default");
      expect(rejectedRestore).toMatchObject({ code: 1, stderr: expect.stringContaining("is held") });
      await (resolution === "accepted" ? wherry([...command.split(" "), patch]) : node.files.removeTree(bindMountPath));
      expect(await waitForFileContents(180_000)).toEqual([
        resolution === "accepted" ? "found" : "saved",
        "saved",
        "saved",
      ]);
    }),
);

test("a bind mount that has no backup blocks its pod, instead of being re-created as an empty directory", () =>
  simulate(1, async (sim) => {
    const schedule = "backup schedule @daily --to /mnt/backups --no-bind-mounts";
    const { node, run, wherry, waitForFileContents, start } = await backUpShopAndReplaceHost(sim, schedule);
    expect(await wherry("restore /mnt/backups")).toContain(
      `NO DATA is restored for these host paths: ${bindMountPath}`,
    );
    await start();
    expect(await waitForFileContents(30_000)).toEqual([]);
    expect(node.files.directories.has(bindMountPath)).toBe(false);
    expect((await run("why deployment/db")).stdout.replace(/\s+/g, " ")).toContain(
      `the host path ${bindMountPath} is held`,
    );
    expect((await run("get events -o json")).stdout).toContain("wherry.io/path-hold");
  }));

test("a fork in the backup does not make a complete restore look incomplete", () =>
  simulate(1, async (sim) => {
    const old = await startShop(sim);
    await old.wherry("backup schedule @yearly --to /mnt/backups");
    await old.wherry("fork default copy");
    await old.wherry("set image deployment/db db=only-in-the-fork:1 -n copy");
    await old.wherry("backup now --to /mnt/backups --volumes");
    old.cutPower();
    const { wherry, waitForFileContents, start } = createHost(sim, "spare", old.node);
    const output = await wherry("restore /mnt/backups");
    expect(output).toContain("come back without their data: copy");
    expect(output).not.toMatch(/NO DATA|only-in-the-fork/);
    await start();
    expect(await waitForFileContents(60_000)).toEqual(allSaved);
  }));

test("the server can finish a restore whose plan file was written by an older Wherry release", () =>
  simulate(1, async (sim) => {
    const { node, wherry, waitForFileContents, start } = await backUpShopAndReplaceHost(sim);
    await wherry("restore /mnt/backups --map-node n1=spare");
    const plan = JSON.parse(Buffer.from(await sim.clock.complete(node.disk.readFile(planFile), 1000)).toString());
    const { source, repository, nodeMap, images } = plan;
    const volumes = plan.volumes.map(({ volume, oldNode, snapshot, warnings }: Record<string, unknown>) => ({
      volume,
      oldNode,
      snapshot,
      warnings,
    }));
    const legacyPlan = JSON.stringify({ version: 1, source, repository, nodeMap, volumes, images });
    await sim.clock.complete(node.disk.writeFileAtomic(planFile, Buffer.from(legacyPlan)), 1000);
    await start();
    expect(await waitForFileContents(60_000)).toEqual([undefined, "saved", "saved"]);
  }));

test("an in-place restore stops every pod that mounts the data, in any namespace, and they stay stopped after a power cut", () =>
  simulate(1, async (sim) => {
    const { node, run, wherry, runningContainers, waitForFileContents, write, start, cutPower } = await startShop(sim);
    const mount = { name: "part", mountPath: "/part", readOnly: true };
    const spec = {
      terminationGracePeriodSeconds: 1,
      containers: [{ name: "reader", image: "nginx:1", volumeMounts: [mount] }],
      volumes: [{ name: "part", hostPath: { path: `${bindMountPath}/part` } }],
    };
    await wherry("create namespace other");
    await wherry(
      "apply -n other -f -",
      JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata: { name: "reader" }, spec }),
    );
    await wherry("wait -n other --for=condition=Ready pod/reader");
    await wherry("backup now --to /mnt/backups --volumes");
    await write("live");
    const command = "restore /mnt/backups -n default --in-place";
    void runWherry(sim, node, command.split(" "), { killAfterMs: 60_000 });
    for (let waited = 0; node.files.text(`${bindMountPath}/file`) === "live" && waited < 60_000; waited += 5)
      await sim.clock.advance(5);
    expect([runningContainers(), runningContainers("reader")]).toEqual([[], []]);
    cutPower();
    await sim.clock.advance(70_000);
    await start();
    expect(await waitForFileContents(20_000)).toEqual([]);
    expect((await run(command)).code).toBe(0);
    expect(await waitForFileContents(180_000)).toEqual(allSaved);
    await wherry("wait -n other --for=condition=Ready pod/reader");
  }));
