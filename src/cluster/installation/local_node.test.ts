import { expect, test } from "bun:test";
import { diskWith, unitFileText, unitPath } from "./disk.test_support.ts";
import { defaultDockerHost, findLocalNode } from "./local_node.ts";
import { readInstallationRecord, updateInstallationRecord } from "./record.ts";
import { formatAssignment, parseEnvironmentFile } from "./systemd_syntax.ts";

const environmentFile = "/etc/default/wherry";
const findNodeWithFiles = async (files: Record<string, string>, environment = {}) =>
  findLocalNode({ disk: await diskWith(files), environment });

test.each<[string, Record<string, string>]>([
  [
    "the environment file",
    { [unitPath]: unitFileText(), [environmentFile]: "#WHERRY_DATA_DIR=/old\nWHERRY_DATA_DIR=/srv/my data\n" },
  ],
  [
    "a file with a BOM and CRLF",
    { [unitPath]: unitFileText(), [environmentFile]: '\uFEFFWHERRY_DATA_DIR =\t"/srv/my data"\r\n' },
  ],
  [
    "ExecStart",
    { [unitPath]: unitFileText('up --agent --data-dir "/srv/my data"'), [environmentFile]: "WHERRY_DATA_DIR=/old" },
  ],
  ["a continued line", { [unitPath]: unitFileText("up \\\n# a comment\n  --data-dir='/srv/my data'") }],
  [
    "a variable in ExecStart",
    { [unitPath]: unitFileText("up $FLAGS"), [environmentFile]: `FLAGS='--data-dir "/srv/my data"'` },
  ],
  ["an Environment directive", { [unitPath]: `${unitFileText()}Environment=A=b "WHERRY_DATA_DIR=/srv/my data"\n` }],
  [
    "the configuration file",
    { [unitPath]: unitFileText("up --config /etc/w.yaml"), "/etc/w.yaml": "data-dir: /srv/my data" },
  ],
  ["the file /etc/wherry/node", { [unitPath]: unitFileText(), "/etc/wherry/node": "/srv/my data\n" }],
  [
    "a drop-in for the package's unit",
    {
      "/lib/systemd/system/wherry.service": unitFileText("up --data-dir /old"),
      [`${unitPath}.d/override.conf`]: '[Service]\nExecStart=\nExecStart=nice wherry up --data-dir "/srv/my data"',
    },
  ],
])("the data directory is found in %s", async (_, files) => {
  expect(await findNodeWithFiles(files)).toMatchObject({ dataDir: "/srv/my data", isService: true });
});

test("without a service, the default data directory and the shell's DOCKER_HOST are used", async () => {
  expect(await findNodeWithFiles({})).toMatchObject({
    dataDir: "/var/lib/wherry",
    dockerHost: defaultDockerHost,
    isService: false,
  });
  expect((await findNodeWithFiles({}, { DOCKER_HOST: "tcp://192.0.2.1:1" })).dockerHost).toBe("tcp://192.0.2.1:1");
});

test("the node's Docker host takes precedence over the shell's DOCKER_HOST", async () => {
  const shell = { DOCKER_HOST: "tcp://192.0.2.1:1" };
  const installationFiles = (settings: object) => ({
    "/var/lib/wherry/installation.json": JSON.stringify({ role: "server", settings }),
  });
  expect((await findNodeWithFiles(installationFiles({ "docker-host": "unix:///a" }), shell)).dockerHost).toBe(
    "unix:///a",
  );
  expect((await findNodeWithFiles(installationFiles({}), shell)).dockerHost).toBe(defaultDockerHost);
  expect(
    (await findNodeWithFiles({ [unitPath]: unitFileText(), [environmentFile]: "DOCKER_HOST=unix:///b" }, shell))
      .dockerHost,
  ).toBe("unix:///b");
});

test("a node with a different data directory does not inherit the systemd service's settings", async () => {
  const node = await findNodeWithFiles(
    { [unitPath]: unitFileText("up --docker-host unix:///a") },
    { WHERRY_DATA_DIR: "/srv/other" },
  );
  expect(node).toMatchObject({ dataDir: "/srv/other", dockerHost: defaultDockerHost, isService: false });
});

test("concurrent updates of installation.json preserve both changes and unknown fields", async () => {
  const disk = await diskWith({ "/data/installation.json": '{"future":1}' });
  await Promise.all([
    updateInstallationRecord(disk, "/data", (record) => ({ ...record, role: "agent" })),
    updateInstallationRecord(disk, "/data", (record) => ({ ...record, version: "1.0.0" })),
  ]);
  expect(await readInstallationRecord(disk, "/data")).toMatchObject({ future: 1, role: "agent", version: "1.0.0" });
});

test("a damaged installation.json is treated as absent", async () => {
  expect(await readInstallationRecord(await diskWith({ "/data/installation.json": "{" }), "/data")).toBeUndefined();
});

test.each(["plain=a:b,c", "", " two words ", `"'\\$\`#`, "a\nb"])(
  "the value %j round-trips through an environment file",
  (value) => {
    expect(parseEnvironmentFile(`${formatAssignment("A", value)}\nB=1\n`)).toEqual({ A: value, B: "1" });
  },
);
