import { expect, test } from "bun:test";
import { archiveArgs, hasContinuousBackupMark } from "../../../wherry_api/deploy/databases.ts";
import { type AppVersion, Cluster, service } from "../../check/cluster.test_support.ts";
import type { Bundle } from "../../model/bundle.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import { AppDefinition } from "../../model/settings/definition.ts";

const volumes = "volumes: [data:/var/lib/postgresql/data]";
const compose = (fields = "", image = "postgres:17") => ({ services: service("db", `${volumes}, ${fields}`, image) });
/** The service of `--with postgres`. */
const added = (fields = "") => ({
  services: service(
    "postgres",
    `${volumes}, environment: {POSTGRES_PASSWORD: $SERVICE_PASSWORD_POSTGRES}, ${fields}`,
    "postgres:17",
  ),
  environment: { SERVICE_PASSWORD_POSTGRES: "secret" },
});

async function plan(
  cluster: Cluster,
  version: AppVersion,
  continuousBackup?: "on" | "off",
  fields: Partial<Bundle> = {},
) {
  const definition = AppDefinition.parse({ files: [], settings: { continuousBackup } });
  const result = await cluster.plan(version, { ...(await cluster.bundle(version)), definition, ...fields });
  const [object = {}] = result.steps.flatMap((step) =>
    step.type === "apply" && step.manifest.kind.kind === "Deployment" ? [step.manifest.object] : [],
  );
  return { ...result, isOn: hasContinuousBackupMark(object), args: containersOf(object)[0]?.args };
}

test.each([
  ["", ["postgres"]],
  ["command: postgres -c fsync=on", ["postgres", "-c", "fsync=on"]],
  ["command: -c fsync=on", ["-c", "fsync=on"]],
])("a running database with %j gets the arguments, and is told that it restarts", async (fields, own) => {
  const cluster = new Cluster();
  await cluster.deploy(compose(fields));
  expect(await plan(cluster, compose(fields))).toMatchObject({ isOn: false, notes: [] });
  expect(await plan(cluster, compose(fields), "on")).toMatchObject({
    isOn: true,
    args: [...own, ...archiveArgs],
    archived: ["db"],
    problems: [],
    notes: [{ code: "ContinuousBackupOn", values: ["db"] }],
  });
});

test.each(["postgres", "mirror.test:5000/team/postgres:17.6-alpine3.22", "postgres:trixie@sha256:ab"])(
  "%s needs no command for the setting",
  async (image) => expect((await plan(new Cluster(), compose("", image), "on")).problems).toEqual([]),
);

/** The fields of a bundle whose image has been read. */
async function inspected(cluster: Cluster, version: AppVersion, command: string[], isEntrypoint?: boolean) {
  const description = { postgresImage: { major: 17, command, isEntrypoint } };
  const { services } = await cluster.bundle(version);
  return { services: services.map((one) => ({ ...one, description })), hasResolvedImages: true };
}

test.each([undefined, "release"] as const)("the arguments repeat the image's command (copy of %s)", async (copyOf) => {
  const cluster = new Cluster();
  const version = compose("", "acme/store:1");
  const planWith = async (option: string, isEntrypoint?: boolean) =>
    plan(cluster, version, "on", {
      ...(await inspected(cluster, version, ["postgres", option], isEntrypoint)),
      copyOf,
    });
  expect(await planWith("-N77")).toMatchObject({ problems: [], args: ["postgres", "-N77", ...archiveArgs] });
  for (const { isOn, problems } of [await planWith("--wal_level=minimal"), await planWith("-N77", true)])
    expect([isOn, problems.length]).toEqual(copyOf ? [false, 0] : [true, 1]);
});

test("a database that got its arguments by its tag keeps them", async () => {
  const cluster = new Cluster();
  const version = compose("", "acme/postgres:17");
  const definition = AppDefinition.parse({ files: [], settings: { continuousBackup: "on" } });
  await cluster.deploy(version, { ...(await cluster.bundle(version)), definition, hasResolvedImages: true });
  const { args } = await plan(cluster, version, "on", await inspected(cluster, version, ["postgres", "-N77"]));
  expect(args).toEqual(["postgres", ...archiveArgs]);
});

test("a new database of --with has the setting, and keeps it until it is turned off", async () => {
  const cluster = new Cluster();
  expect((await plan(cluster, added(), "off")).isOn).toBe(false);
  expect(await plan(cluster, added("command: -c wal_level=minimal"))).toMatchObject({ isOn: false, problems: [] });
  await cluster.deploy(added());
  for (const fields of [{}, { copyOf: "release" } as const])
    expect(await plan(cluster, added(), undefined, fields)).toMatchObject({ isOn: true, archived: [], notes: [] });
  expect(await plan(cluster, added(), "off")).toMatchObject({ isOn: false, args: undefined });
  expect((await plan(cluster, added("command: -c wal_level=minimal"))).problems).toEqual([
    expect.stringContaining("--no-continuous-backup"),
  ]);
});

test("an existing database of --with does not restart for the default", async () => {
  const cluster = new Cluster();
  await cluster.deploy(added("command: -c archive_mode=off"));
  expect(await plan(cluster, added())).toMatchObject({ isOn: false, args: undefined });
});

test.each([
  [compose("command: postgres -c wal_level=minimal"), "its command sets wal_level=minimal"],
  [compose('command: [postgres, "--archive-command=push --password x"]'), "its command sets archive-command. "],
  [compose("command: -c archive_mode=off"), "its command sets archive_mode=off"],
  [compose("", "postgres:11"), "it runs PostgreSQL 11, and they need 12"],
  [compose("entrypoint: /start.sh"), "no service runs the official image"],
  [compose("", "ghcr.io/immich-app/postgres:14-vectorchord0.4.3"), "may have a command of its own"],
  [compose("", "supabase/postgres:15.8.1.060"), "may have a command of its own"],
  [compose("", "mariadb:11"), "no service runs the official image"],
])("the setting is refused for %j", async (version, cause) => {
  const { problems } = await plan(new Cluster(), version, "on", { hasResolvedImages: true });
  expect(problems).toEqual([expect.stringContaining(cause)]);
});

test("the setting is refused if backups leave the data out", async () => {
  const cluster = new Cluster();
  await cluster.deploy(compose());
  const path = "/api/v1/namespaces/shop/persistentvolumeclaims/data";
  const claim = cluster.objects.get(path);
  cluster.put(path, { ...claim, metadata: { ...claim?.metadata, annotations: { "wherry.io/backup": "false" } } });
  expect((await plan(cluster, compose(), "on")).problems).toEqual([
    expect.stringContaining("backups leave out its volume"),
  ]);
});

test.each([
  ["entrypoint: [bash, /start.sh]", ["ContinuousBackupNeedsCommand"]],
  ["command: postgres", []],
])("a service with %s is not left out of the setting silently", async (fields, codes) => {
  const cluster = new Cluster();
  const version = compose(fields, "acme/store:17");
  const description = { postgresImage: { major: 17, command: ["postgres"] } };
  const services = (await cluster.bundle(version)).services.map((one) => ({ ...one, description }));
  const { notes } = await plan(cluster, version, "on", { services });
  expect(notes.map(({ code }) => code).filter((code) => code.startsWith("ContinuousBackup"))).toEqual(codes);
});
