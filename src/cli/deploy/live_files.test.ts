import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import type { Query } from "../../client/rest/api_connection.ts";
import { composeServiceLabel } from "../../wherry_api/storage/image_volumes.ts";
import type { Cli } from "../cli.ts";
import type { TargetProject } from "../compose/target.ts";
import { readLiveFiles, type ServiceMount } from "./live_files.ts";

const root = mkdtempSync(`${tmpdir()}/wherry-live-`);
afterAll(() => rmSync(root, { recursive: true }));

const longName = `dist/${"x".repeat(120)}.js`;
for (const directory of ["dist", "uploads"]) mkdirSync(`${root}/${directory}`);
for (const path of ["run.sh", longName, "uploads/photo"]) {
  writeFileSync(`${root}/${path}`, path);
  chmodSync(`${root}/${path}`, path === "run.sh" ? 0o750 : 0o644);
}
symlinkSync("run.sh", `${root}/link`);

/** Runs the command of an exec request on this host. */
async function webSocket(_path: string, query: Query) {
  const [program = "", ...args] = query.flatMap(([name, value]) => (name === "command" ? value : []));
  const { stdout, status } = spawnSync(program, args);
  const failure = { reason: "NonZeroExitCode", details: { causes: [{ reason: "ExitCode", message: `${status}` }] } };
  const result = { kind: "Status", ...(status === 0 ? { status: "Success" } : { status: "Failure", ...failure }) };
  const frame = (channel: number, bytes: Uint8Array) => Buffer.concat([Uint8Array.of(channel), bytes]);
  const messages = [
    frame(1, stdout.subarray(0, 700)),
    frame(1, stdout.subarray(700)),
    frame(3, Buffer.from(JSON.stringify(result))),
  ];
  return { messages, close() {} };
}

async function read(path: string, isFile: boolean, service = "web") {
  const pod = {
    metadata: { name: "web-1", namespace: "shop", labels: { [composeServiceLabel]: "web" } },
    spec: { containers: [{ name: "web", volumeMounts: [{ mountPath: root }, { mountPath: `${root}/uploads` }] }] },
    status: { phase: "Running", containerStatuses: [{ name: "web", state: { running: {} } }] },
  };
  const api = { json: async () => ({ items: [pod] }), webSocket };
  const env = { terminal: {}, clock: { schedule: () => ({ cancel() {} }) } };
  // Safe casts: only these effects and fields are used.
  const cli = { env, session: async () => ({ api }) } as unknown as Cli;
  const app = { name: "shop", namespace: "shop" } as TargetProject;
  const files = await readLiveFiles(cli, app, { service, path } as ServiceMount, isFile);
  return Object.fromEntries(
    files.map(({ path, mode, bytes }) => [path, bytes ? [mode, Buffer.from(bytes).toString()] : "link"]),
  );
}

test("a directory is read without the mounts inside it", async () => {
  expect(await read(root, false)).toEqual({ "run.sh": [0o750, "run.sh"], [longName]: [0o644, longName], link: "link" });
});

test("a single file is read through a link", async () => {
  expect(await read(`${root}/link`, true)).toEqual({ "": [0o750, "run.sh"] });
});

test("a read that fails gives the reason", async () => {
  await expect(read(`${root}/missing`, false)).rejects.toThrow("tar is missing or has failed in web");
  await expect(read(root, false, "worker")).rejects.toThrow("worker is not running");
});
