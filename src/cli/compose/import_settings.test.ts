import { expect, test } from "bun:test";
import { readProject } from "../../apps/compose/project/project.ts";
import { serviceSpec } from "./canonical_form.ts";
import { type ContainerSettings, differencesOf } from "./import_settings.ts";

const image = { Cmd: ["sh"], Labels: { vendor: "x" } };
const runningContainer: ContainerSettings = {
  config: { Cmd: ["sh"], Hostname: "0123456789ab", Labels: { vendor: "x", "com.docker.compose.project": "shop" } },
  hostConfig: {
    NetworkMode: "shop_default",
    IpcMode: "private",
    RestartPolicy: { Name: "", MaximumRetryCount: 0 },
    PortBindings: { "80/tcp": [{ HostIp: "127.0.0.1", HostPort: "8080" }] },
  },
  mounts: [{ Source: "/docker/data", Destination: "/data", RW: false }],
  networks: ["shop_default"],
};

async function differences(changes: object) {
  const web = { image: "a", ports: ["127.0.0.1:8080:80"], volumes: ["data:/data/:ro"], ...changes };
  const text = JSON.stringify({
    name: "shop",
    services: { web },
    volumes: { data: {} },
    secrets: { key: { file: "key" } },
  });
  const files = { readText: async () => undefined };
  const project = await readProject([{ path: "/shop/compose.yaml", text }], { environment: {}, profiles: [], files });
  return differencesOf(project, serviceSpec(project, "web"), runningContainer, image);
}

test("reports no differences for an unchanged Compose file", async () => {
  expect(await differences({})).toEqual([]);
});

test.each(
  Object.entries({
    ports: ["8080:80"],
    volumes: ["data:/data"],
    command: "id",
    user: "0",
    working_dir: "/a",
    hostname: "a",
    healthcheck: { test: "true" },
    labels: { a: "b" },
    networks: ["front"],
    restart: "always",
    tmpfs: "/a",
    privileged: true,
    read_only: true,
    init: true,
    pid: "host",
    ipc: "host",
    cap_add: ["ALL"],
    cap_drop: ["ALL"],
    group_add: ["1"],
    security_opt: ["seccomp:unconfined"],
    sysctls: { a: 1 },
    devices: ["/dev/a"],
    dns: "192.0.2.1",
    extra_hosts: ["a:192.0.2.1"],
    mem_limit: "1g",
    cpus: 1,
    pids_limit: 5,
    shm_size: "1g",
    ulimits: { nproc: 1 },
    stop_signal: "SIGINT",
    stop_grace_period: "1m",
    network_mode: "host",
    secrets: ["key"],
  }),
)("a changed %s is reported as a difference", async (key, value) => {
  expect((await differences({ [key]: value })).map((difference) => difference.key)).toEqual([key]);
});

test("hides the values of a changed command, because it may contain a password", async () => {
  expect(await differences({ command: "login swordfish" })).toEqual([{ key: "command", values: undefined }]);
});
