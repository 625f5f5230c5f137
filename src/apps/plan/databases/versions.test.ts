import { expect, test } from "bun:test";
import type { ExactImage } from "../../../wherry_api/deploy/exact_images.ts";
import { textsOf } from "../../../wherry_api/deploy/note.ts";
import { upgradeJob } from "../../apply/databases/upgrade_job.ts";
import {
  type AppVersion,
  Cluster,
  composeDown,
  dropDeploymentRecords,
  planAfter,
  type ScenarioStep,
  service,
} from "../../check/cluster.test_support.ts";
import { databaseService, databasesOf } from "../../compose/source_code/databases.ts";
import type { Bundle } from "../../model/bundle.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import { mountsOfWorkload } from "../../model/record/services.ts";
import type { Plan } from "../facts/plan.ts";

const oldPath = "/var/lib/postgresql/data";
const newPath = "/var/lib/postgresql";

function app(tag: string, volume = `data:${Number.parseInt(tag, 10) < 18 ? oldPath : newPath}`, fields = "", web = "") {
  const image = tag.includes("postgres") ? tag : `postgres:${tag}`;
  const services = `${service("web", web)}, ${service("db", `volumes: [${volume}], ${fields}`, image)}`;
  return { services, volumes: "data: {}, other: {}", node: "n1" } satisfies AppVersion;
}

const applied = ({ steps }: Plan) => steps.flatMap((step) => (step.type === "apply" ? step.manifest : []));
const named = (plan: Plan, kind: string) => applied(plan).filter((one) => one.kind.kind === kind);
/** The database's image and storage, and the claims that the plan applies. */
function resultOf(plan: Plan): string {
  const [db] = named(plan, "Deployment").filter(({ name }) => name === "db");
  const storage = db && mountsOfWorkload(db).map(({ backing }) => Object.values(backing)[1]);
  const claims = named(plan, "PersistentVolumeClaim").map(({ name }) => name);
  return `${containersOf(db?.object ?? {})[0]?.image} on ${storage}, claims: ${claims}`;
}

async function planWith(history: ScenarioStep[], version: AppVersion, edit: (bundle: Bundle) => Partial<Bundle>) {
  const cluster = new Cluster();
  await planAfter(history, cluster);
  const bundle = await cluster.bundle(version);
  return cluster.plan(version, { ...bundle, ...edit(bundle) });
}

const vector = (tag: string) => `pgvector/pgvector:pg${tag}`;

test.each([
  ["postgres", "", "postgres:17-trixie"],
  ["postgres:17", "postgres:17-trixie", "postgres:17-trixie"],
  ["postgres", "postgres:15", "postgres:15"],
  ["postgres:17-alpine", "postgres:17-trixie", "postgres:17-alpine"],
  ["postgres:18", "postgres:17-trixie", "postgres:18"],
  ["pgvector", "", vector("17-trixie")],
  ["pgvector:18", "", vector("18-trixie")],
  ["pgvector", "postgres:16.4-bookworm trixie", vector("16-bookworm")],
  ["pgvector", "postgres:15 bookworm", vector("15-bookworm")],
  ["pgvector", "postgres:16-alpine alpine", vector("16-trixie")],
  ["pgvector:18", vector("17-bookworm"), vector("18-bookworm")],
  ["pgvector:17-trixie", vector("17-bookworm"), vector("17-trixie")],
  ["postgres", vector("16-bookworm"), "postgres:16-bookworm"],
  ["postgres:16", vector("16-bookworm"), "postgres:16-bookworm"],
])("--with %s after %j gets %s", (flag, earlier, expected) => {
  const [key = "", version = ""] = flag.split(":");
  const [image, distribution] = earlier.split(" ");
  const services = databasesOf({ [key]: version }).map(([service, one, name]) => [
    service,
    databaseService(name, one, version, { image, distribution }).image,
  ]);
  expect(services).toEqual([["postgres", expected]]);
});

/** Plans a change between two images, each with the variables of its version. `installed` is in the database "shop". */
async function planImages(
  images: [string, string],
  installed?: string[],
  options: AppVersion = {},
  isUp = true,
  fields = "",
) {
  const cluster = new Cluster();
  const plan = async (image: string, more: AppVersion) => {
    const [major = "", distribution = "bookworm"] = /\d+.*/.exec(image)?.[0].split("-") ?? [];
    const version = { ...more, services: service("db", `volumes: [data:${oldPath}], ${fields}`, image) };
    const bundle = await cluster.bundle(version);
    const description = { postgresImage: { major: Number(major), distribution, command: ["postgres"] } };
    const services = bundle.services.map((one) => ({ ...one, description }));
    return {
      version,
      bundle: { ...bundle, services, ...(more.isAutomaticRollback && { copyOf: "release" as const }) },
    };
  };
  const first = await plan(images[0], {});
  await cluster.deploy(first.version, first.bundle);
  const path = "/apis/apps/v1/namespaces/shop/deployments/db";
  cluster.objects.set(path, { ...cluster.objects.get(path), status: { availableReplicas: isUp ? 1 : 0 } });
  const extensions = new Map(installed && [["db", installed.map((name) => ({ name, database: "shop" }))]]);
  const { version, bundle } = await plan(images[1], options);
  const blind = await cluster.plan(version, bundle);
  return blind.inspected?.length ? cluster.plan({ ...version, extensions }, bundle) : blind;
}

test.each<[string, string, string[] | undefined, string[]]>([
  [vector("17"), "postgres:17-bookworm", ["vector"], ["extension"]],
  [vector("17"), "postgres:17-bookworm", ["pg_trgm"], []],
  [vector("17"), "postgres:17-bookworm", undefined, ["extension"]],
  [vector("17"), "postgres:17-trixie", ["vector"], ["extension", "collation"]],
  ["postgres:17-bookworm", vector("17"), undefined, []],
  [vector("16"), vector("17"), ["vector"], ["version"]],
])("a change from %s to %s with the extensions %j asks about %j", async (from, to, installed, subjects) => {
  const { hazards } = await planImages([from, to], installed);
  expect(hazards.map(({ id }) => id)).toEqual(subjects.map((one) => `data:db:${one}`));
});

test.each([
  ["16-bookworm", "17-trixie", true],
  ["16-trixie", "17-trixie", false],
  ["16-bookworm", "17-bookworm", false],
])("an upgrade from %s to %s warns of old time zones: %p", async (from, to, warns) => {
  const { hazards } = await planImages([`postgres:${from}`, `postgres:${to}`], []);
  expect(hazards[0]?.message.includes("US/Eastern")).toBe(warns);
});

test.each([
  ["postgres:17-trixie", vector("17"), vector("17-trixie")],
  ["postgres:17-alpine", vector("17"), "postgres:17-alpine"],
  ["postgis/postgis:17-bullseye", "postgis/postgis:17-trixie", "postgis/postgis:17-bullseye"],
])("the collations of %s, before %s, are kept by %s", async (from, to, kept) => {
  expect((await planImages([from, to], [])).hazards[0]?.remedy).toContain(`use ${kept}.`);
});

test.each<[string, string[] | undefined, boolean, string]>([
  [vector("17"), ["vector"], true, vector("17")],
  [vector("17"), undefined, true, vector("17")],
  [vector("17"), [], true, "postgres:17-bookworm"],
  [vector("17"), undefined, false, "postgres:17-bookworm"],
  [vector("16"), undefined, false, "postgres:17-bookworm"],
])("an automatic rollback from %s with the extensions %j (up: %p) runs %s", async (from, installed, isUp, image) => {
  const plan = await planImages([from, "postgres:17-bookworm"], installed, { isAutomaticRollback: true }, isUp);
  expect([plan.hazards, resultOf(plan)]).toEqual([[], `${image} on data, claims: data`]);
});

const scripts = [
  "entrypoint: [/bin/bash, /wrap.sh], command: postgres",
  "entrypoint: /wrap.sh",
  'command: [bash, -c, "id; exec docker-entrypoint.sh postgres"]',
];

test.each(scripts)("the versions of a database with %s are compared", async (fields) => {
  for (const imageOf of [vector, (tag: string) => `postgres:${tag}`]) {
    const plan = (to: string, allow?: string[]) =>
      planImages([imageOf("16"), imageOf(to)], [], { allow }, true, fields);
    expect((await plan("17")).problems).toEqual([expect.stringMatching(/by hand.*--allow data:db:as-is/)]);
    expect(await plan("17", ["data:db:as-is"])).toMatchObject({ problems: [], upgrades: [] });
    expect((await plan("15")).hazards).toMatchObject([{ id: "data:db:as-is" }]);
    expect((await plan("16-trixie")).hazards).toMatchObject([{ id: "data:db:collation" }]);
  }
});

test.each([
  ["id; exec docker-entrypoint.sh postgres", true],
  ["while pg_dump -h db; do sleep 1d; done", false],
])("without a volume of its own, the versions of %j are compared: %p", async (script, isCompared) => {
  const version = (tag: string) => app(tag, "", `command: [bash, -c, "${script}"]`);
  const { problems, hazards } = await planAfter([
    version("16"),
    (one) => one.addImageVolume("db", oldPath),
    version("17"),
  ]);
  expect(problems.length + hazards.length > 0).toBe(isCompared);
});

test.each([":ro", ""])("a backup job that mounts another service's data%s is not compared", async (mode) => {
  const job = (tag: string) =>
    service("job", `volumes: ["data:${oldPath}${mode}"], command: backup`, `postgres:${tag}`);
  const { problems, hazards } = await planAfter(
    ["16", "17"].map((tag) => ({ ...app("16"), services: `${app("16").services}, ${job(tag)}` })),
  );
  expect([problems, hazards]).toEqual([[], []]);
});

test.each(["", ...scripts])("a plan says that the new image of a database with %j is unchecked", async (fields) => {
  const cluster = new Cluster();
  const version = (tag: string) => ({ services: service("db", `volumes: [data:${oldPath}], ${fields}`, vector(tag)) });
  const bundle = await cluster.bundle(version("16"));
  const description = { postgresImage: { major: 16, command: ["postgres"] } };
  await cluster.deploy(version("16"), { ...bundle, services: bundle.services.map((one) => ({ ...one, description })) });
  expect((await cluster.plan(version("17"))).notes).toMatchObject([{ code: "DatabaseImageUnchecked" }]);
  expect((await cluster.plan(version("16"))).notes).toEqual([]);
});

test.each([
  [false, "use --with pgvector:17-bookworm."],
  [true, "use the database pgvector:17-bookworm."],
])("another distribution of --with is known without a pull (console: %p)", async (isConsole, advice) => {
  const fields = `volumes: [data:${oldPath}], environment: {POSTGRES_PASSWORD: $SERVICE_PASSWORD_POSTGRES}`;
  const environment = { SERVICE_PASSWORD_POSTGRES: "secret" };
  const { hazards } = await planAfter(
    ["17-bookworm", "17-trixie"].map((tag) => ({
      services: service("postgres", fields, vector(tag)),
      environment,
      isConsole,
    })),
  );
  expect(hazards).toMatchObject([{ id: "data:postgres:collation", remedy: expect.stringContaining(advice) }]);
});

test("an upgrade with TimescaleDB is refused with the way by hand", async () => {
  const { problems } = await planImages(["acme/store:16", "acme/store:17"], ["timescaledb"]);
  expect(problems).toEqual([expect.stringMatching(/--allow data:db:as-is.*timescaledb_pre_restore/)]);
});

test.each<[string, ScenarioStep[], string[], string]>([
  ["a minor update", [app("17.1"), app("17.2")], [], "postgres:17.2 on data, claims: data"],
  [
    "another distribution",
    [app("17-bookworm"), app("17-trixie")],
    ["collation"],
    "postgres:17-trixie on data, claims: data",
  ],
  ["Alpine", [app("17"), app("17-alpine")], ["collation"], "postgres:17-alpine on data, claims: data"],
  ["a later major", [app("16"), app("17")], ["version"], "postgres:17 on data-pg17, claims: data-pg17"],
  [
    "18 with its new path",
    [app("17"), app("18-alpine")],
    ["version"],
    "postgres:18-alpine on data-pg18, claims: data-pg18",
  ],
  ["the deploy after it", [app("17"), app("18"), app("18")], [], "postgres:18 on data-pg18, claims: data-pg18"],
  [
    "down and up after it",
    [app("17"), app("18"), composeDown, app("18")],
    [],
    "postgres:18 on data-pg18, claims: data-pg18",
  ],
  [
    "an undelete after down -v, which forgets the claim's name",
    [app("17"), app("18"), composeDown, dropDeploymentRecords, (one) => one.remove(/claims\/data$/), app("18")],
    [],
    "postgres:18 on data-pg18, claims: data-pg18",
  ],
  ["a second upgrade", [app("16"), app("17"), app("18")], ["version"], "postgres:18 on data-pg18, claims: data-pg18"],
  [
    "another registry",
    [app("17"), app("mirror.test/postgres:18", `data:${newPath}`)],
    ["version"],
    "mirror.test/postgres:18 on data-pg18, claims: data-pg18",
  ],
  [
    "another directory",
    [app("17", `./a:${oldPath}`), app("18", `./b:${newPath}`)],
    ["version"],
    "postgres:18 on /app/b, claims: ",
  ],
  [
    "18 with a PGDATA of its own",
    [app("17"), app("18", `data:${oldPath}`, `environment: {PGDATA: ${oldPath}}`)],
    ["version"],
    "postgres:18 on data-pg18, claims: data-pg18",
  ],
  [
    "a client",
    [app("17", "data:/backups", "command: psql"), app("18", "data:/backups", "command: psql")],
    [],
    "postgres:18 on data, claims: data",
  ],
  [
    "new storage, whose own hazard is confirmed",
    [app("16"), { ...app("17", `other:${oldPath}`), allow: [`data:db:${oldPath}`] }],
    ["version"],
    "postgres:17 on other, claims: other",
  ],
  [
    "data that the owner has converted",
    [app("16", `./a:${oldPath}`), composeDown, { ...app("17", `./a:${oldPath}`), allow: ["data:db:as-is"] }],
    ["as-is"],
    "postgres:17 on /app/a, claims: ",
  ],
  ["an earlier major", [app("17"), app("16")], ["as-is"], "postgres:16 on data, claims: data"],
  ["17 at the path of 18", [app("17"), app("17", `data:${newPath}`)], [oldPath], "postgres:17 on data, claims: data"],
])("a deploy with %s", async (_, history, hazards, result) => {
  const plan = await planAfter(history);
  expect([plan.problems, plan.hazards.map(({ id }) => id)]).toEqual([[], hazards.map((one) => `data:db:${one}`)]);
  expect(resultOf(plan)).toBe(result);
  expect(plan.upgrades).toHaveLength(hazards.includes("version") ? 1 : 0);
});

test.each<[string, ScenarioStep[], string]>([
  ["18 at the old path", [app("17"), app("18", `data:${oldPath}`)], `change that path to ${newPath}`],
  ["18 on the old bind mount", [app("17", `./a:${oldPath}`), app("18", `./a:${oldPath}`)], "to a new directory"],
  ["the same directory", [app("16", `./a:${oldPath}`), app("17", `./a:${oldPath}`)], "mount another directory"],
  ["the directory above", [app("17", `./a/data:${oldPath}`), app("18", `./a:${newPath}`)], "mount another directory"],
  [
    "only the image's VOLUME",
    [app("16", ""), (one) => one.addImageVolume("db", oldPath), app("17", "")],
    "Mount a named volume",
  ],
  ["a shared volume", [app("16"), app("17", undefined, "", "volumes: [data:/db:ro]")], "mounted elsewhere too"],
  [
    "a database that is down",
    [app("16"), composeDown, app("17")],
    "Deploy db with postgres:16 first. If you have converted",
  ],
])("a deploy with %s is refused", async (_, history, text) => {
  expect((await planAfter(history)).problems).toEqual([expect.stringContaining(text)]);
});

test("an upgrade precedes the other workloads, and its claim follows it", async () => {
  const plan = await planAfter([app("17"), app("18")]);
  const names = applied(plan).flatMap(({ kind, name }) => (/Deployment|Claim/.test(kind.kind) ? name : []));
  expect(names).toEqual(["db", "data-pg18", "web"]);
  expect(plan.upgrades).toMatchObject([{ from: 17, to: 18, oldClaim: "data", newClaim: "data-pg18" }]);
});

test("the new claim has the class of --failover", async () => {
  const plan = await planAfter([17, 18].map((major) => ({ ...app(`${major}`), failover: true })));
  expect(named(plan, "PersistentVolumeClaim")).toMatchObject([
    { name: "data-pg18", object: { spec: { storageClassName: expect.stringContaining("replicated") } } },
  ]);
});

const oldClaimIsGone: ScenarioStep = (cluster) => cluster.remove(/persistentvolumeclaims\/data$/);

test.each<[Partial<Bundle>, AppVersion]>([
  [{ copyOf: "release" }, app("18")],
  [{ isSaved: true }, app("18")],
  [{ isDockerfileApp: true }, app("18")],
  [{ copyOf: "release" }, app("18", `other:${newPath}`)],
])("an earlier major with %j leaves the database as it runs, and creates no claim", async (fields, upgraded) => {
  const plan = await planWith([app("17"), upgraded, oldClaimIsGone], app("17"), () => fields);
  const claim = upgraded.services?.includes("other:") ? "other" : "data-pg18";
  expect([plan.problems, plan.hazards]).toEqual([[], []]);
  expect(resultOf(plan)).toBe(`postgres:18 on ${claim}, claims: ${claim === "other" ? "" : claim}`);
  expect(textsOf(plan.notes).join()).toContain("db stays on postgres:18 with its current data");
  expect(plan.record?.services.find(({ name }) => name === "db")?.mounts).toMatchObject([{ backing: { name: claim } }]);
});

test("a rollback returns from a later version that has never started on the same data", async () => {
  const history = [app("16"), { ...app("17"), allow: ["data:db:as-is"] }];
  const plan = await planWith(history, { ...app("16"), isAutomaticRollback: true }, () => ({ copyOf: "release" }));
  expect([plan.problems, plan.hazards, resultOf(plan)]).toEqual([[], [], "postgres:16 on data, claims: data"]);
});

test("a rollback returns to the old claim only if it is back, and the owner says so", async () => {
  const rollBack = (history: ScenarioStep[], options: AppVersion) =>
    planWith([app("17"), app("18"), ...history], { ...app("17"), ...options }, () => ({ copyOf: "release" }));
  const allow = ["data:db:version"];
  expect(textsOf((await rollBack([], {})).notes).join()).toContain(
    "lacks every write since the upgrade, add --allow data:db:version",
  );
  expect(resultOf(await rollBack([], { allow }))).toBe("postgres:17 on data, claims: data");
  for (const plan of [
    await rollBack([oldClaimIsGone], { allow }),
    await rollBack([], { allow, isAutomaticRollback: true }),
  ])
    expect(resultOf(plan)).toBe("postgres:18 on data-pg18, claims: data-pg18");
});

test.each([
  [{ major: 17, distribution: "trixie" }, "data:db:version"],
  [{ major: 16, distribution: "trixie" }, "data:db:collation"],
])("a tag that has moved to %j is noticed", async (postgres, id) => {
  const latest = app("postgres:latest", `data:${oldPath}`);
  const exactImages: ExactImage[] = [{ image: "postgres:latest", content: "a".repeat(64), postgres }];
  const plan = await planWith([latest], latest, ({ manifests }) => ({
    manifests: manifests.map((one) => ({ ...one, exactImages })),
    replacedImages: {
      db: { image: "postgres:latest", content: "b".repeat(64), postgres: { major: 16, distribution: "bookworm" } },
    },
  }));
  expect(plan.hazards.map((one) => one.id)).toEqual([id]);
});

test("the Job gives each version its own data, runs no init script, and opens no port of the host", async () => {
  const mounts = (path: string) => `data:${path}, ./init:/docker-entrypoint-initdb.d, other:/dumps`;
  const fields = 'ports: ["127.0.0.1:5432:5432"], command: -c max_connections=9';
  const before = await planAfter([app("17", mounts(oldPath), fields)]);
  const plan = await planAfter([app("17", mounts(oldPath), fields), app("18", mounts(newPath), fields)]);
  const [live, next] = [before, plan].map((one) => named(one, "Deployment").find(({ name }) => name === "db"));
  const annotations = { "wherry.io/memory-setting": "db" };
  for (const one of [live, next]) Object.assign(Object(one?.object).spec.template.metadata.annotations, annotations);
  const job = live && next && plan.upgrades?.[0] && upgradeJob("job", next, live.object, plan.upgrades[0]);
  if (!job) throw new Error("expected an upgrade");
  const stored = mountsOfWorkload(job).map(({ path, backing }) => `${Object.values(backing)[1]} ${path}`);
  expect(stored).toEqual([`data-pg18 ${newPath}`, "other /dumps", `data ${oldPath}`, "other /dumps"]);
  expect(containersOf(job.object)).toMatchObject(
    ["postgres:18", "postgres:17"].map((image) => ({ image, args: ["postgres", "-c", "max_connections=9"] })),
  );
  expect(JSON.stringify(job.object)).not.toContain("hostPort");
  expect(JSON.stringify(job.object)).toContain('"wherry.io/memory-setting":"db,previous-version"');
});
