/** Tests that a backup behaves the same, whether the CLI, the console or the schedule takes it. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { runWherry } from "../../command_line.ts";
import { loadLazyModules } from "../../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import { SimulatedNode } from "../../node.ts";
import { type Simulation, simulate } from "../../simulation.ts";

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
metadata: { name: db }
spec:
  containers: [{ name: db, image: "nginx:1", volumeMounts: [{ name: data, mountPath: /data }] }]
  volumes: [{ name: data, persistentVolumeClaim: { claimName: data } }]
`;

/** Starts a server with a volume, and waits for the first backup of its schedule. */
async function startServer(sim: Simulation) {
  const { clock } = sim;
  const node = new SimulatedNode(sim);
  await clock.complete(node.start(), 60_000);
  const start = (line: string, options = {}) => runWherry(sim, node, line.split(" "), options);
  const wherry = async (line: string, input = "") => {
    const { stdout, stderr } = await clock.complete(start(line, { input }), 600_000);
    return stdout + stderr;
  };
  const request = async (method: string, path: string, body?: object) => {
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
    const init = { method, headers, body: body ? JSON.stringify(body) : null };
    const response = node.http.fetch(6443, new Request(`https://boat:6443/wherry/v1/data/${path}`, init));
    return clock.complete(
      response.then((one) => one.json()),
      60_000,
    );
  };
  const archives = async () => (await node.hostDisk.list("/mnt/backups")).filter((name) => name.endsWith(".age"));
  await wherry("create serviceaccount owner");
  await wherry("create clusterrolebinding owner --clusterrole cluster-admin --serviceaccount default:owner");
  const token = (await wherry("create token owner")).trim();
  await wherry("apply -f -", manifest);
  await wherry("wait --for=condition=Ready pod/db");
  await wherry("backup schedule @yearly --to /mnt/backups");
  await clock.advance(45_000);
  return { node, start, wherry, request, archives };
}

test("every caller writes the archive and reports the failure if the volumes cannot be prepared", () =>
  simulate(1, async (sim) => {
    const { wherry, request, archives } = await startServer(sim);
    // The policy keeps the password of the volume data from being created.
    const secrets = { apiGroups: [""], apiVersions: ["v1"], operations: ["CREATE"], resources: ["secrets"] };
    const validations = [{ expression: "object.metadata.name != 'wherry-backup-repository'", message: "no password" }];
    const policy = { matchConstraints: { resourceRules: [secrets] }, validations };
    const binding = { policyName: "deny", validationActions: ["Deny"] };
    for (const [kind, spec] of Object.entries({ Policy: policy, PolicyBinding: binding })) {
      const apiVersion = "admissionregistration.k8s.io/v1";
      await wherry(
        "apply -f -",
        JSON.stringify({ apiVersion, kind: `ValidatingAdmission${kind}`, metadata: { name: "deny" }, spec }),
      );
    }
    await wherry("delete secret wherry-backup-repository -n kube-system");
    await sim.clock.advance(5000);
    const problem = /objects were saved, but not all volume data: .*no password/;

    expect(await wherry("backup now --to /mnt/backups")).toMatch(problem);
    expect(await archives()).toHaveLength(2);

    await sim.clock.advance(5000);
    await request("POST", "backups");
    await sim.clock.advance(15_000);
    expect(JSON.stringify(await request("GET", "jobs"))).toMatch(problem);
    expect(await archives()).toHaveLength(3);

    await wherry("backup schedule @monthly");
    await sim.clock.advance(45_000);
    expect(await wherry("get configmap wherry-backup -n kube-system -o json")).toMatch(problem);
    expect(await archives()).toHaveLength(4);
  }));

test("a manual backup is not chosen while it runs", () =>
  simulate(1, async (sim) => {
    const { node, start, wherry, request, archives } = await startServer(sim);
    const [finished] = await archives();
    node.restic.commandMs = 20_000;
    const backup = start("backup now --to /mnt/backups");
    await sim.clock.advance(3000);
    expect(await archives()).toHaveLength(2);
    expect((await wherry("backup list")).match(/\(running\)/g)).toHaveLength(1);
    expect(await wherry("restore /mnt/backups -n default --dry-run --no-volumes")).toContain(`Using ${finished}`);
    expect(await request("GET", "backups")).toMatchObject({ backups: [{ name: finished }] });
    await sim.clock.complete(backup, 600_000);
    expect(await wherry("backup list")).not.toContain("(running)");
  }));

test("the console's routes name the option that overrides a failed check", () =>
  simulate(1, async (sim) => {
    const { node, wherry, request, archives } = await startServer(sim);
    const [backup] = await archives();
    const needs = (field: string) => ({ code: 409, details: { causes: [{ field }] } });
    await wherry("delete pod db");
    await wherry("apply -f -", manifest.replace("{ name: db }", "{ name: other }"));
    const restore = { backup, namespace: "default" };
    expect(await request("POST", "backups/preview", restore)).toMatchObject(needs("allowSecondWriter"));
    node.backups.state = "unmounted";
    expect(await request("PUT", "backups/schedule", { schedule: "@daily" })).toMatchObject(needs("acceptMissing"));
  }));
