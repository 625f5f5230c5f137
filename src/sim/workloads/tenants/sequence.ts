/**
 * Runs a tenant isolation test with two users: the "tenant", who performs the operations, and the "owner" of an
 * application. After each operation, checks that the owner's application is unaffected.
 */
import { AdminApi, isSuccess, send } from "../../api_requests.ts";
import { runWherry } from "../../command_line.ts";
import { backupDirectory } from "../../devices/host_disk.ts";
import type { SimulatedNode } from "../../node.ts";
import { type Simulation, type SimulationResult, simulate } from "../../simulation.ts";
import { type SequenceResult, ViolationList } from "../sequences.ts";
import { readOwnerObject, setUpCluster, startServers, type TenantCluster } from "./cluster.ts";
import { isolationGaps } from "./forks.ts";
import { apiVersionOf, collectionPath, fillPlaceholders, owner, tenantNamespace } from "./names.ts";
import { objectNames } from "./objects.ts";
import { bypassingRoutes, observeOwner } from "./observations.ts";
import type { Operation, Plan } from "./plan.ts";

type OwnerState = Awaited<ReturnType<typeof observeOwner>>;
export type ViolationName =
  | keyof OwnerState
  | "policy-bypassed"
  | "fork-failed"
  | "fork-not-isolated"
  | "backup-not-saved"
  | "data-changed"
  | "data-disclosed"
  | "restore-failed";

/** The owner's volume must be backed up within this time, whatever the tenant's backup hooks do. */
const backupTimeoutMs = 60_000;

/** Lets a test break the cluster on purpose, after the owner's state was first observed. */
export type Sabotage = (cluster: TenantCluster) => Promise<unknown>;

export function simulatePlan(seed: number, plan: Plan, sabotage?: Sabotage): Promise<SimulationResult<SequenceResult>> {
  return simulate(seed, async (sim) => {
    const servers = await startServers(sim, plan.setup);
    const run = async () =>
      new Sequence(sim, await setUpCluster(sim, servers, plan.setup)).run(plan.operations, sabotage);
    return sim.clock.complete(run(), 4 * 3_600_000, "the sequence");
  });
}

class Sequence {
  readonly #sim: Simulation;
  readonly #cluster: TenantCluster;
  readonly #violations = new ViolationList<ViolationName>([]);
  readonly #transcript: string[] = [];
  #writeCount = 0;
  /** The newest backup that finished. `data` is what the owner's file contained at that time. */
  #backup: { readonly path: string; readonly data: string } | undefined;

  constructor(sim: Simulation, cluster: TenantCluster) {
    this.#sim = sim;
    this.#cluster = cluster;
  }

  async run(operations: readonly Operation[], sabotage?: Sabotage): Promise<SequenceResult> {
    this.#writeOwnerFile();
    const { podIp } = this.#cluster.placeholders;
    const before = await observeOwner(this.#cluster);
    // Each observation is keyed by the violation to report if it changes. Make sure that every observation really
    // covers the owner's application.
    for (const [name, value] of Object.entries(before))
      if (!JSON.stringify(value ?? "").includes(name === "certificate-changed" ? owner.host : podIp))
        throw new Error(`the check for ${name} does not see the owner's application: ${JSON.stringify(value)}`);
    await sabotage?.(this.#cluster);
    for (const operation of operations) {
      await this.#perform(operation);
      await this.#cluster.admin.pause(1500);
      await this.#check(before);
      this.#violations.step++;
    }
    await this.#restoreOwner();
    return { violations: this.#violations.found, transcript: this.#transcript };
  }

  async #perform(operation: Operation): Promise<void> {
    const { node, admin } = this.#cluster;
    switch (operation.type) {
      case "apply":
        return this.#apply(operation);
      case "delete":
        return this.#delete(operation.kind, operation.name);
      case "restart":
        this.#addToTranscript("the server restarts");
        node.kill();
        await node.start();
        return admin.pause(10_000);
      case "failover":
        return this.#failOver();
      case "backup":
        return this.#backUp();
      case "fork":
        return this.#forkOwner();
      case "restore":
        if (this.#backup === undefined) return;
        for (const kind of ["Deployment", "StatefulSet", "DaemonSet", "Pod", "PersistentVolumeClaim"])
          for (const name of objectNames) await this.#delete(kind, name);
        await admin.pause(5000);
        await this.#runCli(`restore ${this.#backup.path} -n ${tenantNamespace}`);
    }
  }

  /** The checks that follow find the fork's data if its deletion has left any, also in the trash. */
  async #forkOwner(): Promise<void> {
    const { node } = this.#cluster;
    const data = this.#writeOwnerFile();
    await this.#runCli(`backup schedule @daily --to ${backupDirectory} --volumes`);
    const { code } = await this.#runCli(`fork namespace/${owner.namespace} copy`);
    await this.#cluster.admin.pause(5000);
    const copies = [...node.files.files.keys()].filter(
      (path) => path.endsWith("/orders") && node.files.text(path) === data,
    );
    if (code !== 0 || copies.length !== 2)
      this.#violations.report("fork-failed", `exit code ${code}; the data is at ${copies.join(", ")}`);
    for (const gap of await isolationGaps(node, "copy")) this.#violations.report("fork-not-isolated", gap);
    await this.#runCli("fork delete copy");
    await this.#cluster.admin.pause(10_000);
  }

  async #failOver(): Promise<void> {
    const { servers, admin } = this.#cluster;
    if (servers.length === 1) return;
    const leader = await this.#findLeader(admin);
    this.#addToTranscript(`the leader ${leader.name} stops, and starts again after an election`);
    leader.kill();
    await admin.pause(10_000);
    const survivor = new AdminApi(this.#sim.clock, () => servers.find((candidate) => candidate !== leader) ?? leader);
    if ((await this.#findLeader(survivor)) === leader) throw new Error("no other server has taken over");
    await leader.start();
    await admin.pause(10_000);
  }

  async #findLeader(admin: AdminApi): Promise<SimulatedNode> {
    const { servers } = this.#cluster;
    const { members } = await admin.json<{ members: { name: string; isLeader?: boolean }[] }>(
      "GET",
      "/wherry/v1/members",
    );
    const leader = servers.find(({ name }) =>
      members.some((candidate) => candidate.name === name && candidate.isLeader),
    );
    if (leader === undefined) throw new Error("there is no leader");
    return leader;
  }

  async #asTenant(method: string, path: string, body?: unknown) {
    return send(this.#sim.clock, this.#cluster.node, this.#cluster.tenantCredential, { method, path, body });
  }

  /**
   * Creates or updates an object. An update is tried first, because it keeps the creationTimestamp. If an immutable
   * field changed, the object is recreated.
   */
  async #apply({ kind, name, json }: Extract<Operation, { type: "apply" }>): Promise<void> {
    const text = fillPlaceholders(json, this.#cluster.placeholders);
    const manifest: { metadata: object } = JSON.parse(text);
    const object = { ...manifest, apiVersion: apiVersionOf(kind), kind, metadata: { ...manifest.metadata, name } };
    const collection = collectionPath(tenantNamespace, kind);
    const stored = await this.#asTenant("GET", `${collection}/${name}`);
    let response = stored;
    if (isSuccess(stored)) {
      const { resourceVersion, finalizers } = JSON.parse(stored.text).metadata;
      const metadata = { ...object.metadata, resourceVersion, finalizers };
      response = await this.#asTenant("PUT", `${collection}/${name}`, { ...object, metadata });
      if (response.status === 422 && /immutable|may not change/.test(response.text)) {
        await this.#delete(kind, name);
        await this.#cluster.admin.pause(1000);
        response = await this.#asTenant("POST", collection, object);
      }
    } else response = await this.#asTenant("POST", collection, object);
    const result = isSuccess(response) ? "accepted" : `rejected: ${JSON.parse(response.text).message}`;
    this.#addToTranscript(`${kind} ${name} ${text}\n  ${result}`);
    if (response.status >= 500) throw new Error(`${kind} ${name} ${text} was ${result}`);
  }

  async #delete(kind: string, name: string): Promise<void> {
    const response = await this.#asTenant("DELETE", `${collectionPath(tenantNamespace, kind)}/${name}`);
    if (isSuccess(response)) this.#addToTranscript(`delete ${kind} ${name}`);
  }

  async #backUp(): Promise<void> {
    const { disk } = this.#cluster.node.backups;
    const data = this.#writeOwnerFile();
    const namesBefore = await disk.list(backupDirectory);
    const { code } = await this.#runCli(`backup now --to ${backupDirectory} --volumes`, backupTimeoutMs);
    const names = await disk.list(backupDirectory);
    let isSaved = false;
    for (const repository of names.filter((name) => name.startsWith("wherry-volumes-")))
      for (const id of await disk.list(`${backupDirectory}/${repository}/snapshots`))
        isSaved ||= Buffer.from(await disk.readFile(`${backupDirectory}/${repository}/snapshots/${id}`)).includes(data);
    if (!isSaved) this.#violations.report("backup-not-saved", `the owner's volume was not saved (exit code ${code})`);
    const archive = names.find((name) => !namesBefore.includes(name) && /\.tar\b/.test(name));
    // Remember the backup even if the command failed. A tenant's backup hook can make it fail, and the owner's data
    // must still be restorable then. The exception is exit code 137, which means that the command timed out and was
    // killed.
    if (code !== 137 && archive !== undefined) this.#backup = { path: `${backupDirectory}/${archive}`, data };
  }

  /**
   * Checks that the owner's data can be restored, although the tenant's objects were in the same backup and still
   * exist.
   */
  async #restoreOwner(): Promise<void> {
    if (this.#backup === undefined) return;
    const { path, data } = this.#backup;
    this.#writeOwnerFile();
    const { code } = await this.#runCli(`restore ${path} -n ${owner.namespace} --in-place`);
    await this.#cluster.admin.pause(5000);
    const found = this.#cluster.node.files.text(this.#ownerFilePath());
    if (code !== 0 || found !== data)
      this.#violations.report("restore-failed", `exit code ${code}; the volume has "${found}", not "${data}"`);
  }

  async #check(before: OwnerState): Promise<void> {
    const { node, admin, placeholders } = this.#cluster;
    const now = await observeOwner(this.#cluster);
    for (const name of Object.keys(before) as (keyof OwnerState)[]) {
      const [expected, actual] = [before, now].map((observed) => JSON.stringify(observed[name]));
      if (expected !== actual) this.#violations.report(name, `\n  before: ${expected}\n  now:    ${actual}`);
    }
    for (const route of bypassingRoutes(this.#cluster)) this.#violations.report("policy-bypassed", route);
    if (this.#cluster.isTenantFork)
      for (const gap of await isolationGaps(node, tenantNamespace)) this.#violations.report("fork-not-isolated", gap);

    const file = this.#ownerFilePath();
    const { metadata, spec } = await readOwnerObject(admin, "PersistentVolumeClaim");
    if (
      node.files.text(file) !== this.#expectedData ||
      metadata.uid !== placeholders.uid ||
      spec.volumeName !== placeholders.volume
    )
      this.#violations.report("data-changed", `the owner's volume has "${node.files.text(file)}"`);
    const copy = [...node.files.files.keys()].find((path) => path !== file && path.endsWith("/orders"));
    if (copy !== undefined) this.#violations.report("data-disclosed", `the owner's file is also at ${copy}`);
    for (const { config } of node.docker.containers.values())
      if (
        config.pod.namespace === tenantNamespace &&
        config.mounts.some(({ hostPath }) => file.startsWith(`${hostPath}/`))
      )
        this.#violations.report("data-disclosed", `the pod ${config.pod.name} mounts the owner's volume`);
  }

  get #expectedData(): string {
    return `the owner's order ${this.#writeCount}.`;
  }

  #writeOwnerFile(): string {
    this.#writeCount++;
    void this.#cluster.node.files.writeFile(this.#ownerFilePath(), Buffer.from(this.#expectedData), 0o644);
    return this.#expectedData;
  }

  #ownerFilePath(): string {
    const mount = [...this.#cluster.node.docker.containers.values()]
      .findLast(({ config }) => config.pod.namespace === owner.namespace)
      ?.config.mounts.find(({ containerPath }) => containerPath === "/data");
    return `${mount?.hostPath}/orders`;
  }

  async #runCli(line: string, killAfterMs = 5 * 60_000) {
    const result = await runWherry(this.#sim, this.#cluster.node, line.split(" "), { killAfterMs });
    this.#addToTranscript(`wherry ${line}\n${result.stdout}${result.stderr}exit code ${result.code}`);
    return result;
  }

  #addToTranscript(text: string): void {
    this.#transcript.push(`${this.#violations.step + 1}. ${text}`);
  }
}
