import { expect, test } from "bun:test";
import { lookUpImage } from "./database_table.ts";
import { postgresImagesCondition, postgresOfConfig } from "./postgres_image.ts";
import {
  type ContainerView,
  describeLive,
  describeService,
  hasVersionedData,
  isDatabaseService,
  isSqlService,
  mayBeStore,
} from "./service_description.ts";

const Env = ["PG_MAJOR=17", "PG_VERSION=17.6-1.pgdg13+1"];
const official = { Env, Entrypoint: ["docker-entrypoint.sh"], Cmd: ["postgres"] };

test.each([
  ["postgres", "postgres", undefined],
  ["postgres:17-alpine", "postgres", 17],
  ["docker.io/library/postgres:16", "postgres", 16],
  ["localhost:5000/postgres:15@sha256:ab", "postgres", 15],
  ["public.ecr.aws/docker/library/postgres:18", "postgres", 18],
  ["myorg/postgres:2", "postgres", undefined],
  ["ghcr.io/myorg/postgres:2", "postgres", undefined],
  ["mariadb@sha256:ab", "mariadb", undefined],
  ["mysql:8", "mysql", undefined],
  ["valkey/valkey:8", "redis", undefined],
  ["postgis/postgis:17-3.5", undefined, undefined],
  ["postgres/exporter:1", undefined, undefined],
  ["bitnami/postgresql:17", undefined, undefined],
] as const)("by its name alone, %s is %s %s", (image, engine, major) => {
  const description = describeService({}, { image });
  expect([description.engine, description.major]).toEqual([engine, major]);
});

test.each(["timescale/timescaledb-ha:pg17", "percona:8", "postgis/postgis", "valkey/valkey", "mongo:7"])(
  "two of %s must not share their data",
  (image) => expect(lookUpImage(image).isDatabase).toBe(true),
);

test.each([
  [Env, 17, "trixie"],
  [["PG_MAJOR=16", "PG_VERSION=16.4-1.pgdg120+2"], 16, "bookworm"],
  [["PG_MAJOR=18", "PG_VERSION=18.0"], 18, "alpine"],
  [["PATH=/bin"], undefined, undefined],
])("the variables %j outrank the tag", (variables, major, distribution) => {
  const postgresImage = postgresOfConfig({ ...official, Env: variables });
  const description = describeService({}, { image: "timescale/timescaledb:2.17.2-pg15" }, { postgresImage });
  expect([description.major, description.distribution]).toEqual([major, distribution]);
});

test.each<[string, object, ContainerView, boolean]>([
  ["the default command", {}, {}, true],
  ["options", {}, { args: ["-c", "fsync=on"] }, true],
  ["a script that ends in the server", {}, { args: ["sh", "-c", "id; exec docker-entrypoint.sh postgres"] }, true],
  ["an entrypoint around the server", { Entrypoint: ["/wrapper.sh"], Cmd: ["postgres", "-p", "1"] }, {}, true],
  ["the server in place of a backup", { Cmd: ["/backup.sh"] }, { args: ["postgres"] }, true],
  ["the server behind the owner's entrypoint", {}, { command: ["bash", "/wrap.sh"], args: ["postgres"] }, true],
  ["a loop of dumps", {}, { args: ["sh", "-c", "while sleep 9; do pg_dump -U postgres postgres; done"] }, false],
  ["a client as its entrypoint", {}, { command: ["psql"], args: ["postgres"] }, false],
  ["a backup as the image's CMD", { Cmd: ["/backup.sh"] }, {}, false],
  ["a backup as the image's ENTRYPOINT", { Entrypoint: ["/init.sh"], Cmd: null }, { args: ["-v"] }, false],
])("an image that is built on PostgreSQL, with %s", (_, config, fields, isPostgres) => {
  const image = "acme/store:1";
  const message = JSON.stringify({ [image]: postgresOfConfig({ ...official, ...config }) });
  const pod = { status: { conditions: [{ type: postgresImagesCondition, message }] } };
  const { engine } = describeLive(pod, { image, ...fields });
  expect(engine).toBe(isPostgres ? "postgres" : undefined);
  expect(describeLive({ kind: "Deployment" }, { image, ...fields }, [pod]).engine).toBe(engine);
  expect(describeLive({ kind: "Job" }, { image, ...fields }, [pod]).engine).toBeUndefined();
});

test.each([
  ["acme/store:1", "/var/lib/postgresql/data", "postgres"],
  ["pgvector/pgvector:pg17", "/data", "postgres"],
  ["prodrigestivill/postgres-backup-local", "/backups", undefined],
] as const)("if only an earlier release has inspected %s, its mount at %s makes it %s", (image, mountPath, engine) => {
  const images = JSON.stringify([{ image, content: "0".repeat(64), postgres: { major: 17, distribution: "trixie" } }]);
  const workload = { metadata: { annotations: { "wherry.io/images": images } } };
  expect(describeLive(workload, { image, volumeMounts: [{ mountPath }] }).engine).toBe(engine);
});

test.each([
  ["nginx", undefined, ""],
  ["shop-db", undefined, ""],
  ["shop-db", official, "isDatabaseService isSqlService mayBeStore hasVersionedData"],
  ["mysql:8", undefined, "isDatabaseService isSqlService mayBeStore hasVersionedData"],
  ["mongo:8", undefined, "isDatabaseService mayBeStore hasVersionedData"],
  ["redis:8", undefined, "isDatabaseService mayBeStore"],
  ["rabbitmq:4", undefined, "mayBeStore"],
])("the questions about %s use its description, and its name (case %#)", (image, config, expected) => {
  const description = describeService({}, { image }, { postgresImage: postgresOfConfig(config) });
  const questions = Object.entries({ isDatabaseService, isSqlService, mayBeStore, hasVersionedData });
  const holding = questions.filter(([, holds]) => holds({ image, description }));
  expect(holding.map(([name]) => name).join(" ")).toBe(expected);
});
