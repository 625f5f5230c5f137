import { expect, test } from "bun:test";
import { type BackupSchedule, readSchedule, scheduleKey, serializeSchedule } from "../../../data/backup/schedule.ts";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const manualBackup = "wherry-20261101T030000Z.tar.gz.age";

/** Creates a fake cluster that stores the schedule's Secret, and a fake S3 bucket that is empty. */
function fakeCluster(initial?: BackupSchedule) {
  let stored = initial && serializeSchedule(initial);
  const respond: Responder = ({ server, method, path, body }) => {
    if (server !== "boat:6443") return new Response("<ListBucketResult></ListBucketResult>");
    if (path === "/wherry/v1/members") return { clusterId: "c1" };
    if (!path.includes("/secrets")) return {};
    if (method === "GET") return stored && { data: { [scheduleKey]: btoa(stored) } };
    stored = method === "DELETE" ? undefined : (body as { stringData: Record<string, string> }).stringData[scheduleKey];
    return {};
  };
  const run = (args: string[], extraEnvironment: Record<string, string> = {}) =>
    wherry(["backup", ...args], {
      respond,
      environment: {
        KUBECONFIG: "/home/me/config",
        WHERRY_BACKUP_PASSPHRASE: "a long phrase for a test",
        ...extraEnvironment,
      },
    });
  return { run, storedJson: () => stored, schedule: () => readSchedule({ [scheduleKey]: btoa(stored ?? "") }) };
}

/** A schedule from an earlier release, which has no ID and no volume settings. */
const legacySchedule: BackupSchedule = {
  version: 1,
  configuredAt: "2026-01-01T00:00:00Z",
  schedule: "@daily",
  to: "/backups",
  keep: 7,
  encryption: { passphrase: "correct horse" },
};

test("a schedule keeps its ID when changed, and gets a new ID after --off", async () => {
  const { run, schedule } = fakeCluster(legacySchedule);
  for (const keep of ["3", "2"]) await run(["schedule", "@hourly", "--to", "/backups", "--keep", keep]);
  expect(schedule()).toMatchObject({ id: legacySchedule.configuredAt, keep: 2 });
  await run(["schedule", "--off"]);
  await run(["schedule", "@hourly", "--to", "/backups"]);
  expect(schedule().id).toMatch(/^[\da-f-]{36}$/);
});

test("--off warns that other flags have no effect", async () => {
  const { run } = fakeCluster(legacySchedule);
  expect((await run(["schedule", "--off", "--keep", "3"])).err).toContain("no effect with --off");
  expect((await run(["schedule", "--off"])).err).toBe("");
});

test("adopted backups are forgotten if the cluster ID or the destination changes", async () => {
  // A schedule prunes only its own backups and those that the user has "adopted". This schedule adopted a file under
  // the cluster ID "c0", but the fake cluster's ID is now "c1".
  const { run, schedule } = fakeCluster({ ...legacySchedule, adopted: { clusterId: "c0", files: ["inherited"] } });
  expect((await run(["adopt", `/elsewhere/${manualBackup}`])).err).toContain("is not in the schedule's destination");
  expect((await run(["adopt", "notes.txt"])).err).toContain("is not the name of a backup");
  await run(["adopt", `/backups/${manualBackup}`]);
  expect(schedule().adopted).toEqual({ clusterId: "c1", files: [manualBackup] });
  await run(["adopt"]);
  await run(["schedule", "@hourly", "--to", "/backups"]);
  expect(schedule().adopted).toEqual({ clusterId: "c1", until: "2026-11-23T12:00:00Z", files: [manualBackup] });
  await run(["schedule", "@hourly", "--to", "/other"]);
  expect(schedule().adopted).toBeUndefined();
});

test("reads the S3 settings from the standard AWS environment variables", async () => {
  const { run, schedule } = fakeCluster();
  const variables = {
    AWS_ENDPOINT_URL: "https://store.test",
    AWS_ACCESS_KEY_ID: "key",
    AWS_SECRET_ACCESS_KEY: "secret",
    AWS_SESSION_TOKEN: "token",
    AWS_DEFAULT_REGION: "eu-west-1",
    AWS_S3_ADDRESSING_STYLE: "virtual",
  };
  const args = ["schedule", "@daily", "--to", "s3://harbour"];
  const { err, requests } = await run(args, variables);
  expect(requests.map(({ server }) => server)).toContain("harbour.store.test");
  expect(err).toContain("temporary credentials expire");
  expect(schedule().s3).toMatchObject({ region: "eu-west-1", sessionToken: "token", addressingStyle: "virtual" });
  await run(args, { ...variables, AWS_REGION: "us-west-2" });
  expect(schedule().s3?.region).toBe("us-west-2");
  expect((await run(args, { ...variables, AWS_S3_ADDRESSING_STYLE: "dns" })).code).toBe(2);
});

test("a schedule from an earlier release saves volumes only after --volumes is given", async () => {
  const { run, schedule } = fakeCluster(legacySchedule);
  const args = ["schedule", "@hourly", "--to", "/backups"];
  expect((await run(args)).err).toContain("does not save volume data");
  expect(schedule().volumes).toBeUndefined();
  expect((await run(["schedule", "--memory-limit", "1Gi"])).code).toBe(2);
  await run(["schedule", "--volumes", "--memory-limit", "1Gi"]);
  await run([...args, "--keep-monthly", "6"]);
  const retention = { last: 7, monthly: 6 };
  expect(schedule()).toMatchObject({
    id: legacySchedule.configuredAt,
    volumes: { memoryLimitBytes: 1024 ** 3 },
    retention,
  });
  await run(["schedule", "--no-volumes"]);
  expect(schedule().volumes).toBe(false);
  await run(["schedule", "--off"]);
  await run(args);
  expect(schedule().volumes).toEqual({ bindMounts: true });
});

const fullSchedule: BackupSchedule = {
  ...legacySchedule,
  id: "nightly",
  to: "s3://harbour/a",
  keep: 1e6,
  retention: { last: 30, daily: 3, weekly: 4, monthly: 12 },
  volumes: { memoryLimitBytes: 2 ** 30, bindMounts: false, commandLimitMs: 60_000, dumpLimitBytes: 2 ** 20 },
  encryption: { recipients: ["age1one"] },
  s3: { endpoint: "https://store.test", region: "eu-west-1", accessKeyId: "key", secretAccessKey: "s", caPem: "CA" },
};
const retention = fullSchedule.retention;
const volumes = fullSchedule.volumes || {};

test.each<[string, object]>([
  ["@hourly", { schedule: "@hourly" }],
  ["@hourly --to s3://harbour/a", { schedule: "@hourly" }],
  ["--to s3://harbour/b", { to: "s3://harbour/b" }],
  ["--to /backups", { to: "/backups", s3: undefined }],
  ["--keep 5", { retention: { ...retention, last: 5 } }],
  ["--keep-daily 0", { retention: { ...retention, daily: 0 } }],
  ["--keep-weekly 9", { retention: { ...retention, weekly: 9 } }],
  ["--keep-monthly 1", { retention: { ...retention, monthly: 1 } }],
  ["--volumes", {}],
  ["--accept-missing", {}],
  ["--bind-mounts", { volumes: { ...volumes, bindMounts: true } }],
  ["--memory-limit 2Gi", { volumes: { ...volumes, memoryLimitBytes: 2 ** 31 } }],
  ["--command-limit 2m", { volumes: { ...volumes, commandLimitMs: 120_000 } }],
  ["--dump-limit 2Mi", { volumes: { ...volumes, dumpLimitBytes: 2 ** 21 } }],
  ["--recipient age1two", { encryption: { recipients: ["age1two"] } }],
])("schedule %s leaves the other settings unchanged", async (args, changed) => {
  const { run, schedule } = fakeCluster(fullSchedule);
  expect(await run(["schedule", ...args.split(" ")])).toMatchObject({ code: 0, out: expect.stringContaining("kept") });
  const { configuredAt } = schedule();
  const changedAt = "to" in changed ? undefined : [configuredAt];
  expect(schedule()).toEqual({ ...fullSchedule, ...changed, configuredAt, changedAt } as BackupSchedule);
});

test("volume settings are preserved when volume backups are turned off and on again", async () => {
  const { run, schedule } = fakeCluster(fullSchedule);
  for (const flag of ["--no-volumes", "--keep=2", "--volumes"]) await run(["schedule", flag]);
  expect(schedule().volumes).toEqual(volumes);
});

test("new S3 credentials for the same endpoint keep the stored region and CA", async () => {
  const { run, schedule } = fakeCluster(fullSchedule);
  const keys = { AWS_ENDPOINT_URL: "https://store.test", AWS_ACCESS_KEY_ID: "new", AWS_SECRET_ACCESS_KEY: "t" };
  await run(["schedule", "--to", fullSchedule.to], keys);
  expect<unknown>(schedule().s3).toEqual({ ...fullSchedule.s3, accessKeyId: "new", secretAccessKey: "t" });
});

test("WHERRY_BACKUP_PASSPHRASE replaces the passphrase only if both a cron expression and --to are given", async () => {
  const { run, schedule } = fakeCluster(legacySchedule);
  await run(["schedule", "--keep", "3"]);
  expect(schedule().encryption).toEqual(legacySchedule.encryption);
  expect((await run(["schedule", "@daily", "--to", "/backups"])).err).toContain("the key has changed");
  expect(schedule().encryption).toEqual({ passphrase: "a long phrase for a test" });
});

test("the stored schedule still uses the JSON field names that earlier releases read", async () => {
  const { run, storedJson } = fakeCluster(legacySchedule);
  await run(["adopt", `/backups/${manualBackup}`]);
  expect(storedJson()).toBe(
    '{"version":1,"set":"2026-01-01T00:00:00Z","schedule":"@daily","to":"/backups","keep":7,' +
      `"seal":{"passphrase":"correct horse"},"adopted":{"incarnation":"c1","files":["${manualBackup}"]}}`,
  );
});

test.each(["restore /backups -n shop --in-place", "backup verify /backups", "backup list /backups"])(
  "in the client, %s says where to run it if the backups are on the server",
  async (command) => {
    const secret = { data: { [scheduleKey]: btoa(serializeSchedule(legacySchedule)) } };
    const respond: Responder = ({ path }) =>
      path.includes("/secrets") ? secret : { metadata: { name: "a", uid: "u" }, items: [] };
    const { code, err } = await wherry(command.split(" "), { respond, isClient: true });
    expect(err).toContain("/backups is not on this computer. If the backups are in a directory of the server, run");
    expect(code).toBe(1);
  },
);
