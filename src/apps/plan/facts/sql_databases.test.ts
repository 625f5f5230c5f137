import { expect, test } from "bun:test";
import { Cluster } from "../../check/cluster.test_support.ts";
import { keepsDatabaseElsewhere } from "./sql_databases.ts";

const pg = "db: {image: postgres:17}";
const unknown = "db: {image: store}";
const url = "postgresql://app:p@ss@db:5432/app";

test.each([
  ["depends on PostgreSQL", "depends_on: [db]", pg, true],
  ["depends on MySQL from a registry", "depends_on: [db]", 'db: {image: "r.test:5000/library/mysql:8@sha256:1"}', true],
  ["depends on a service named mariadb", "depends_on: [mariadb]", "mariadb: {image: own}", true],
  ["has its host in a variable", "environment: {DB_HOST: db}", pg, true],
  ["has an SQL URL of a service", `environment: {DATABASE_URL: "${url}"}`, unknown, true],
  ["has that URL in a secret", "environment: [DATABASE_URL]", unknown, true],
  ["has that URL from a file that all services may share", "env_file: all.env", pg, false],
  ["has a variable that only equals its name", "environment: {MODE: db}", pg, false],
  ["has the URL of a database outside the app", 'environment: {URL: "postgres://db.example.com/a"}', pg, false],
  ["runs beside PostgreSQL", "expose: [80]", pg, false],
  ["depends on Redis", 'depends_on: [db], environment: {URL: "redis://db:6379"}', "db: {image: redis:8}", false],
  ["depends on an unknown service", "depends_on: [db]", unknown, false],
  ["depends on an exporter", "depends_on: [db]", "db: {image: postgres-exporter}", false],
  ["is set to stop first", "depends_on: [db], deploy: {update_config: {order: stop-first}}", pg, false],
  ["is a replica of the database", "image: postgres:17, depends_on: [db]", pg, false],
])("a service that %s", async (_, fields, other, expected) => {
  const { manifests, services } = await new Cluster().bundle({
    services: `web: {${fields.includes("image:") ? "" : "image: app, "}${fields}}, ${other}`,
    environment: { DATABASE_URL: url },
    files: { "all.env": `DATABASE_URL=${url}` },
  });
  expect(keepsDatabaseElsewhere({ objects: manifests.map(({ object }) => object), services }, "web")).toBe(expected);
});
