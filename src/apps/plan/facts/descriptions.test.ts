import { expect, test } from "bun:test";
import { hasContinuousBackupMark } from "../../../wherry_api/deploy/databases.ts";
import { type PostgresImage, postgresImagesCondition } from "../../../wherry_api/deploy/postgres_image.ts";
import { snapshotOf } from "../../apply/releases/snapshot.ts";
import { type AppVersion, Cluster, service } from "../../check/cluster.test_support.ts";
import { observe } from "../../check/observe/observe.ts";
import type { Bundle } from "../../model/bundle.ts";
import { AppDefinition } from "../../model/settings/definition.ts";
import type { Plan } from "./plan.ts";

const postgres = (major: number, distribution = "trixie") => ({ major, distribution, command: ["postgres"] });
const store = (image: string, path = "/var/lib/postgresql/data") => service("db", `volumes: [data:${path}]`, image);
const app = (...services: string[]) => ({ services: services.join(", "), volumes: "data: {}, other: {}" });
const settings = { definition: AppDefinition.parse({ files: [], settings: { continuousBackup: "on" } }) };

/** Adds a pod on which a node has reported the image. */
function report(cluster: Cluster, image: string, facts: PostgresImage): void {
  const conditions = [{ type: postgresImagesCondition, message: JSON.stringify({ [image]: facts }) }];
  const metadata = { name: "db-1", labels: { "compose.wherry.io/project": "shop" } };
  cluster.put("/api/v1/namespaces/shop/pods/db-1", { metadata, status: { conditions } });
}

async function running(image: string, facts: PostgresImage, ...others: string[]) {
  const cluster = new Cluster();
  await cluster.deploy(app(store(image), ...others));
  report(cluster, image, facts);
  return cluster;
}

/** `pulled` is what the pull of db's image has shown. Without it, this is the plan before the pull. */
async function plan(cluster: Cluster, version: AppVersion, pulled?: PostgresImage | null, fields?: Partial<Bundle>) {
  const bundle = await cluster.bundle(version);
  const services = bundle.services.map((one) =>
    pulled && one.name === "db" ? { ...one, description: { postgresImage: pulled } } : one,
  );
  return cluster.plan(version, { ...bundle, services, hasResolvedImages: pulled !== undefined, ...fields });
}

const hazardsOf = ({ hazards }: Plan) => hazards.map(({ id }) => id);
const archivedOf = ({ steps }: Plan) =>
  steps.flatMap((one) =>
    one.type === "apply" && hasContinuousBackupMark(one.manifest.object) ? one.manifest.name : [],
  );

test.each([
  ["pgvector/pgvector:pg15", "pgvector/pgvector:pg17", postgres(17), ["data:db:version"]],
  ["postgres:15", "acme/store:1", postgres(15, "alpine"), ["data:db:collation"]],
  ["acme/store:1", "postgres:17", null, ["data:db:version"]],
  ["myorg/postgres:2", "myorg/postgres:3", postgres(15), []],
  ["postgis/postgis:15-3.4", "postgis/postgis:15-3.5", postgres(15), []],
  ["supabase/postgres:15.8", "supabase/postgres:17.4", null, ["data:db:as-is"]],
])("a change from %s to %s asks what the images show", async (from, to, pulled, hazards) => {
  const cluster = await running(from, postgres(15));
  expect(hazardsOf(await plan(cluster, app(store(to)), pulled))).toEqual(hazards);
});

test("the mount of a new image is judged once its version is known", async () => {
  const cluster = await running("acme/store:1", postgres(17));
  const next = app(store("acme/store:2", "/var/lib/postgresql"));
  expect(hazardsOf(await plan(cluster, next))).toEqual([]);
  expect((await plan(cluster, next, postgres(18))).upgrades).toMatchObject([{ from: 17, to: 18 }]);
  expect(hazardsOf(await plan(cluster, next, postgres(17)))).toEqual(["data:db:/var/lib/postgresql/data"]);
});

test("the record and the release keep the description when the pods are gone", async () => {
  const cluster = await running("acme/store:1", postgres(15));
  const version = app(store("acme/store:1"));
  await cluster.deploy(version);
  cluster.remove(/\/pods\//);
  const bundle = await cluster.bundle(version);
  const { content } = snapshotOf(bundle, await observe(cluster.api, bundle, {}), undefined);
  expect(content.services).toMatchObject([{ description: { engine: "postgres", isServer: true, major: 15 } }]);
  cluster.composeDown();
  expect((await plan(cluster, app(store("acme/store:2")), postgres(17))).problems).toEqual([
    expect.stringContaining("cannot be upgraded from PostgreSQL 15 to 17"),
  ]);
});

test("a first deploy's continuous backups wait for the image", async () => {
  const first = (pulled?: PostgresImage | null) => plan(new Cluster(), app(store("acme/store:1")), pulled, settings);
  expect((await first()).problems).toEqual([]);
  expect(archivedOf(await first(postgres(17)))).toEqual(["db"]);
  expect((await first(null)).problems).toEqual([expect.stringContaining("no service runs")]);
  expect(archivedOf(await first({ ...postgres(17), command: ["postgres", "-c", "x=y"] }))).toEqual(["db"]);
});

test("a running service that newly counts gets a saved setting only when the flag is passed again", async () => {
  const added = service("postgres", "environment: {POSTGRES_PASSWORD: $SERVICE_PASSWORD_POSTGRES}", "postgres:17");
  const version = { ...app(store("acme/store:1"), added), environment: { SERVICE_PASSWORD_POSTGRES: "secret" } };
  const cluster = new Cluster();
  await cluster.deploy(version);
  report(cluster, "acme/store:1", postgres(11));
  const saved = await plan(cluster, version, null, settings);
  expect([archivedOf(saved), saved.problems]).toEqual([["postgres"], []]);
  expect(JSON.stringify(saved.notes)).toContain("pass --continuous-backup again");

  report(cluster, "acme/store:1", postgres(17));
  const asked = await plan(cluster, { ...version, settingsChange: { continuousBackup: "on" } }, null, settings);
  expect(archivedOf(asked).sort()).toEqual(["db", "postgres"]);
  expect(JSON.stringify(asked.notes)).not.toContain("again");
});
