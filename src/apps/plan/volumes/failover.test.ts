import { expect, test } from "bun:test";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { textsOf } from "../../../wherry_api/deploy/note.ts";
import {
  Cluster,
  planAfter,
  type ScenarioStep,
  service,
  serviceWithVolumes,
} from "../../check/cluster.test_support.ts";

const withClass = (name: string) => ({
  services: serviceWithVolumes("db", "data:/data"),
  volumes: `data: {driver_opts: {class: ${name}}}`,
});
const local = withClass("local-path");
const on = <T extends object>(version: T) => ({ ...version, failover: true });
const plain = { services: service("db") };
const listed = { services: serviceWithVolumes("db", "/data") };
const addImageVolume: ScenarioStep = (cluster) => cluster.addImageVolume("db", "/data");
const external = { ...local, volumes: "data: {external: true}" };

test.each<[string, ScenarioStep[], string[]]>([
  ["the setting", [local, on(local)], ["data replicated-failover"]],
  ["a changed class", [local, withClass("replicated")], ["data replicated"]],
  ["an external volume", [local, on(external)], ["data replicated-failover"]],
  [
    "an image's volume that the file lists",
    [plain, addImageVolume, listed, on(listed)],
    ["db.image replicated-failover"],
  ],
  ["a new app", [on(local)], []],
  ["another driver's volume", [withClass("nfs"), on(withClass("nfs"))], []],
  ["a check that applies nothing", [local, { ...on(local), only: () => false }], []],
])("the volumes to convert for %s", async (_, history, expected) => {
  const { failover, problems } = await planAfter(history);
  expect(problems).toEqual([]);
  expect(failover?.conversions.map(({ claim, className }) => `${claim} ${className}`) ?? []).toEqual(expected);
});

test.each<[string, ScenarioStep[], RegExp]>([
  [
    "a bind mount",
    [on({ services: serviceWithVolumes("db", "./pg:/data"), node: "n1" })],
    /\.\/pg exists only on n1. Copy its files into a named volume/,
  ],
  [
    "a port",
    [on({ services: service("db", 'ports: ["127.0.0.1:5433:5432"]'), node: "n1" })],
    /127.0.0.1:5433 ties it to n1. Publish/,
  ],
  [
    "a placement",
    [on({ services: service("db", "deploy: {placement: {constraints: [node.hostname==n2]}}") })],
    /tie it to n2/,
  ],
  [
    "a new image's volume",
    [on({ ...plain, imageVolumes: new Map([["db", ["/data"]]]) })],
    /Add "- \/data" to the service's volumes$/,
  ],
])("%s is an obstacle to failover, with a remedy", async (_, history, expected) => {
  expect((await planAfter(history)).problems).toEqual([expect.stringMatching(expected)]);
});

test.each([
  ["stops a quiet deploy, which has no notes", undefined, 1],
  ["does not stop a rollback", "release", 0],
  ["does not stop a rehearsal", "deploy", 0],
] as const)("an obstacle to failover %s", async (_, copyOf, count) => {
  const version = on({ services: serviceWithVolumes("db", "./pg:/data"), node: "n1" });
  const cluster = new Cluster();
  const { problems } = await cluster.plan(version, {
    ...(await cluster.bundle(version)),
    fileNotes: undefined,
    copyOf,
  });
  expect(problems).toHaveLength(count);
});

test.each([
  ["does not list", plain],
  ["has only now listed", listed],
])("an image's volume that the file %s is mounted first, and converted afterwards", async (_, version) => {
  const { failover, problems, steps } = await planAfter([plain, addImageVolume, on(version)]);
  expect(problems).toEqual([]);
  expect(failover).toMatchObject({ conversions: [], laterConversions: [{ claim: "db.image" }] });
  expect(JSON.stringify(steps)).toContain('"claimName":"db.image"');
});

const convertImageVolume: ScenarioStep = ({ objects }) => {
  for (const [path, object] of objects)
    if (object.metadata?.name === "db.image") {
      const metadata = { ...object.metadata, annotations: {}, labels: { [composeProjectLabel]: "shop" } };
      objects.set(path, { ...object, metadata, spec: { storageClassName: "replicated-failover" } });
    }
};

test.each<[string, ScenarioStep[]]>([
  ["with failover", [on(plain)]],
  ["without failover", [plain]],
  ["in the next deploy too", [plain, { services: service("db", "environment: {A: b}") }]],
  ["when the file lists it again", [plain, { services: service("db", 'volumes: ["/data"], environment: {A: b}') }]],
])("a converted volume of an image stays mounted if the file no longer lists it, %s", async (_, later) => {
  const plan = await planAfter([plain, addImageVolume, listed, convertImageVolume, on(listed), ...later]);
  expect([plan.problems, plan.hazards]).toEqual([[], []]);
  const applied = plan.steps.flatMap((step) => (step.type === "apply" ? step.manifest : []));
  expect(JSON.stringify(applied.find(({ kind }) => kind.kind === "Deployment")?.object)).toMatch(
    /(?=.*"claimName":"db.image")(?=.*"mountPath":"\/data")/,
  );
  expect(plan.steps.filter(({ type }) => type === "delete")).toEqual([]);
});

test("the cost is named when failover is turned on, and only for an app with volumes", async () => {
  const namesCost = async (...history: ScenarioStep[]) =>
    textsOf((await planAfter(history)).notes)
      .join()
      .includes("has a cost");
  expect([await namesCost(on(local)), await namesCost(on(local), on(local)), await namesCost(on(plain))]).toEqual([
    true,
    false,
    false,
  ]);
});

test("--no-failover names a volume for which the Compose file keeps failover on", async () => {
  const inFile = withClass('replicated, failover: "true"');
  const notesAfter = async (version: typeof local) =>
    textsOf((await planAfter([on(version), { ...version, settingsChange: { failover: null } }])).notes).join();
  expect(await notesAfter(inFile)).toContain("data still fails over");
  expect(await notesAfter(local)).not.toContain("still fails over");
});

test("a mounted configuration file is copied, and is no obstacle", async () => {
  const files = { "my.cnf": "[mysqld]" };
  const version = { services: serviceWithVolumes("db", "./my.cnf:/etc/my.cnf:ro"), files, node: "n1" };
  expect((await planAfter([version, on(version)])).problems).toEqual([]);
});

test("--no-failover turns off a conversion whose deploy was interrupted, or says how", async () => {
  const version = { services: local.services };
  const convert: ScenarioStep = ({ objects }) => {
    for (const [path, object] of objects)
      if (object.kind === "PersistentVolumeClaim")
        objects.set(path, { ...object, spec: { ...(object.spec as object), storageClassName: "replicated-failover" } });
  };
  const turnOff = { settingsChange: { failover: null } };
  const { steps } = await planAfter([version, convert, { ...version, ...turnOff }]);
  expect(JSON.stringify(steps)).toContain('"wherry.io/failover-after":"never"');
  const { notes } = await planAfter([version, convert, { ...external, ...turnOff }]);
  expect(textsOf(notes).join()).toContain("wherry annotate pvc data -n shop");
});

test("--failover names a mounted volume for which an annotation keeps failover off", async () => {
  const annotate: ScenarioStep = ({ objects }) => {
    for (const [path, object] of objects)
      if (object.metadata?.name === "db.image") {
        const metadata = { ...object.metadata, annotations: { "wherry.io/failover-after": "never" } };
        objects.set(path, { ...object, metadata });
      }
  };
  const { notes } = await planAfter([plain, addImageVolume, listed, convertImageVolume, annotate, on(plain)]);
  expect(textsOf(notes).join()).toContain(
    "wherry annotate pvc db.image -n shop --overwrite wherry.io/failover-after=30s",
  );
});
