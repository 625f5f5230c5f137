import { expect, test } from "bun:test";
import { silentLog } from "../../api/registry/cluster.test_support.ts";
import { keyBytes, prefixEnd } from "../../api/registry/storage/keys.ts";
import { Client } from "../../client/client.ts";
import { Informers } from "../../client/informers.ts";
import type { ApiCall, Transport } from "../../client/transport.ts";
import { runStorageMigrations } from "../../control/extensions/storage_migration.ts";
import { customResourceDefinitionKind } from "../../kinds/apiextensions/custom_resource_definition.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import {
  isInState,
  type MigrationState,
  storageVersionMigrationKind,
} from "../../kinds/storagemigration/storage_version_migration.ts";
import { componentIdentity, inProcessTransport } from "../../server/api/in_process_transport.ts";
import { type Simulation, simulate } from "../simulation.ts";
import { startControlPlane } from "./control_plane.test_support.ts";

const crdName = "boats.example.com";
const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
const versionsWith = (storageVersion: string) =>
  ["v1", "v2", "v3"].map((version) => ({ name: version, served: true, storage: version === storageVersion, schema }));

/**
 * Creates a CRD and three of its objects ("boats"), stored as v1, and then changes the CRD's storage version to v2. The
 * migration controller does not run until `startController` is called.
 */
async function setUpOutdatedBoats(sim: Simulation) {
  const plane = await startControlPlane(sim, { onlyApi: true });
  const { client, clock, kinds, complete, store, informers } = plane;
  const migrations = informers.of(storageVersionMigrationKind);
  const spec = { group: "example.com", scope: "Namespaced", names: { plural: "boats", kind: "Boat" } };
  await complete(
    client.create(customResourceDefinitionKind, {
      metadata: { name: crdName },
      spec: { ...spec, versions: versionsWith("v1") },
    }),
  );
  await clock.runUntil(() => kinds.byResource("example.com", "v1", "boats") !== undefined, 10_000, "the CRD");
  const boats = kinds.byResource("example.com", "v1", "boats");
  if (boats === undefined) throw new Error("boats are not served");
  for (const boat of ["a", "b", "c"])
    await complete(client.create(boats, { metadata: { namespace: "default", name: boat } }));
  const setStorageVersion = (version: string) =>
    complete(
      client.patch(customResourceDefinitionKind, { name: crdName }, "application/merge-patch+json", {
        spec: { versions: versionsWith(version) },
      }),
    );
  await setStorageVersion("v2");
  const prefix = "/registry/example.com/boats/";
  return {
    ...plane,
    setStorageVersion,
    getCrd: () => complete(client.get(customResourceDefinitionKind, { name: crdName })),
    createMigration: (resource = "boats") =>
      complete(
        client.create(storageVersionMigrationKind, {
          metadata: { name: "m" },
          spec: { resource: { group: "example.com", resource } },
        }),
      ),
    status: () => migrations.get(undefined, "m")?.status ?? {},
    waitForState: (state: MigrationState) =>
      clock.runUntil(() => isInState(migrations.get(undefined, "m")?.status ?? {}, state), 15 * 60_000, state),
    async objectVersionsInStore() {
      const { kvs } = await complete(store.range({ key: keyBytes(prefix), end: prefixEnd(prefix) }));
      return kvs.map(
        ({ value }) =>
          /"example\.com\/(v\d)"/.exec(new TextDecoder().decode(value).replace(/"managedFields":\[.*?\}\]/, ""))?.[1],
      );
    },
    /**
     * Starts the migration controller, as a newly elected leader does, and returns a function that stops the
     * controller. `beforeRequest` may throw to make a request fail.
     */
    startController(beforeRequest: (call: ApiCall) => void = () => undefined) {
      const leadership = new AbortController();
      const signal = AbortSignal.any([leadership.signal, sim.signal]);
      const inner = inProcessTransport(plane.core, componentIdentity("leader", "system:masters"), "leader");
      const send: Transport["send"] = async (call) => {
        beforeRequest(call);
        signal.throwIfAborted();
        return inner.send(call);
      };
      const leaderContext = {
        client: new Client({ send, watch: (call, watchSignal) => inner.watch(call, watchSignal) }),
        clock,
        random: sim.random.fork(),
        log: silentLog,
      };
      const ownInformers = new Informers(leaderContext);
      runStorageMigrations({ ...leaderContext, informers: ownInformers, kinds }, signal);
      ownInformers.start(signal);
      return () => leadership.abort();
    },
  };
}

const isPatchOf = ({ verb, name: patched }: ApiCall, boat: string) => verb === "patch" && patched === boat;

test("the next leader finishes an interrupted migration and trims the CRD's stored versions", () =>
  simulate(1, async (sim) => {
    const { createMigration, startController, waitForState, status, objectVersionsInStore, getCrd, clock } =
      await setUpOutdatedBoats(sim);
    expect(await objectVersionsInStore()).toEqual(["v1", "v1", "v1"]);
    const stop: () => void = startController((call) => {
      if (isPatchOf(call, "b")) stop();
    });
    await createMigration();
    await clock.advance(60_000);
    expect([await objectVersionsInStore(), isInState(status(), "Running")]).toEqual([["v2", "v1", "v1"], true]);
    expect((await getCrd()).status.storedVersions).toEqual(["v1", "v2"]);
    startController();
    await waitForState("Succeeded");
    expect([await objectVersionsInStore(), isInState(status(), "Running")]).toEqual([["v2", "v2", "v2"], false]);
    expect((await getCrd()).status.storedVersions).toEqual(["v2"]);
  }));

test("if the storage version changes during a migration, the objects are rewritten again", () =>
  simulate(1, async (sim) => {
    const { createMigration, startController, waitForState, setStorageVersion, objectVersionsInStore, getCrd } =
      await setUpOutdatedBoats(sim);
    startController();
    await createMigration();
    await waitForState("Running");
    await sim.clock.advance(1000);
    await setStorageVersion("v3");
    await waitForState("Succeeded");
    expect([await objectVersionsInStore(), (await getCrd()).status.storedVersions]).toEqual([
      ["v3", "v3", "v3"],
      ["v3"],
    ]);
  }));

test.each([403, 503])(
  "an object that is rejected with %i fails the migration without trimming the stored versions",
  (code) =>
    simulate(1, async (sim) => {
      const { createMigration, startController, waitForState, status, getCrd } = await setUpOutdatedBoats(sim);
      startController((call) => {
        if (isPatchOf(call, "b")) throw new StatusError(code, "Test", "denied by a webhook");
      });
      await createMigration();
      await waitForState("Failed");
      expect(status().conditions?.at(-1)?.message).toContain("cannot rewrite default/b: denied by a webhook");
      const { storedVersions, conditions } = (await getCrd()).status;
      expect(storedVersions).toEqual(["v1", "v2"]);
      expect(conditions?.find(({ type }) => type === "StorageMigrating")).toMatchObject({
        status: "False",
        reason: "MigrationFailed",
      });
    }),
);

test("a migration of an unknown resource fails", () =>
  simulate(1, async (sim) => {
    const { createMigration, startController, waitForState, status } = await setUpOutdatedBoats(sim);
    startController();
    await createMigration("ships");
    await waitForState("Failed");
    expect(status().conditions?.at(-1)?.message).toContain("does not store the resource ships.example.com");
  }));

test("deleting a migration clears the CRD's StorageMigrating condition", () =>
  simulate(1, async (sim) => {
    const { createMigration, startController, waitForState, getCrd, client, complete, clock } =
      await setUpOutdatedBoats(sim);
    startController();
    await createMigration();
    await waitForState("Running");
    await complete(client.delete(storageVersionMigrationKind, { name: "m" }));
    await clock.advance(30_000);
    const { storedVersions, conditions } = (await getCrd()).status;
    expect([storedVersions, conditions?.find(({ type }) => type === "StorageMigrating")?.status]).toEqual([
      ["v1", "v2"],
      "False",
    ]);
  }));
