import { afterAll, beforeAll, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { prepareBuild } from "../../apps/deploy/builds/prepare.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { realLocalFiles } from "../../env/real/fs/local_files.ts";
import { realCommandRunner } from "../../env/real/host/command_runner.ts";
import { diskBuildFiles } from "../builds/disk_files.ts";
import type { Cli } from "../cli.ts";
import { localDirectories, withDeployedModes } from "../compose/files.ts";
import { checkoutOf } from "./checkout.ts";
import { cliWith } from "./cli.test_support.ts";
import { onWindows } from "./windows.ts";

const root = mkdtempSync(join(tmpdir(), "checkout-"));
const sh = (script: string) => execFileSync("sh", ["-ec", `umask 022; ${script}`], { cwd: root });
afterAll(() => rmSync(root, { recursive: true }));
beforeAll(() => {
  sh(`mkdir -p origin/bin origin/docker; cd origin
    echo 'FROM scratch' >docker/file; ln -s docker/file Dockerfile; ln -s bin tools
    echo true >bin/run; chmod +x bin/run; echo '#!/bin/sh' >bin/library.sh; echo tracked >docker/.DS_Store
    echo .git >.dockerignore; git init -q; git add .; git -c user.name=a -c user.email=a@example.com commit -qm first; cd ..
    for mask in 002 027 077; do (umask $mask; git clone -q origin $mask); done
    git clone -q origin macos; touch macos/bin/.DS_Store macos/._Dockerfile
    git clone -q -c core.symlinks=false origin windows; touch windows/Thumbs.db; chmod -R a=rwX,a-x,a+X windows
    git clone -q -c core.autocrlf=true origin crlf`);
});

const effects = { disk: realDisk, files: realLocalFiles, commandRunner: realCommandRunner };
const on = (platform: string) => cliWith({ ...effects, platform });

/** `root` is the drive C:, and only paths of Windows reach it. */
function onDriveC(git = "git") {
  const here = (path: string) => (/^C:\\/.test(path) ? join(root, path.slice(2).replaceAll("\\", "/")) : "/missing");
  const { cli, warnings } = cliWith({
    platform: "win32",
    workingDirectory: "C:\\",
    disk: {
      ...realDisk,
      open: (path, options) => realDisk.open(here(path), options),
      readFile: (path) => realDisk.readFile(here(path)),
    },
    files: {
      ...realLocalFiles,
      kindOf: (path) => realLocalFiles.kindOf(here(path)),
      walk: (path, shouldEnter) => realLocalFiles.walk(here(path), shouldEnter),
    },
    commandRunner: {
      start: (_, [flag = "", path = "", ...args]) => realCommandRunner.start(git, [flag, here(path), ...args]),
    },
  });
  return { cli: { ...cli, env: onWindows(cli.env) }, warnings };
}

async function deployed(cli: Cli, context: string) {
  const build = await prepareBuild(diskBuildFiles(cli), "shop", { build: { context }, secrets: [] });
  const mount = await localDirectories(cli).read(`${context}/bin`);
  const files = Array.isArray(mount?.files) ? mount.files.map(({ path, mode }) => [path, mode]) : [];
  return { inputs: await build.context.inputsDigest(build.spec), files };
}

const modesIn = async (cli: Cli, path: string) =>
  Object.fromEntries(await Array.fromAsync(checkoutOf(cli).walk(path), (one) => [one.path, one.mode]));

test("one commit gives the same build and the same mounts on every system and with every umask", async () => {
  const expected = await deployed(on("linux").cli, `${root}/origin`);
  expect(expected.files).toEqual([
    ["library.sh", 0o644],
    ["run", 0o755],
  ]);
  for (const mask of ["002", "027", "077"])
    expect(await deployed(on("linux").cli, `${root}/${mask}`)).toEqual(expected);
  expect(await deployed(on("darwin").cli, `${root}/macos`)).toEqual(expected);
  expect(await deployed(onDriveC().cli, "/C:/windows")).toEqual(expected);
});

test("a mode that someone chose stays, and so does that of an untracked file", async () => {
  sh("git clone -q origin chosen; chmod 600 chosen/bin/library.sh; chmod 777 chosen/bin; umask 077; touch 077/key");
  expect(await modesIn(on("linux").cli, `${root}/chosen/bin`)).toEqual({ "": 0o777, "library.sh": 0o600, run: 0o755 });
  expect(await modesIn(on("linux").cli, `${root}/077/key`)).toEqual({ "": 0o600 });
});

test("on Windows without Git, a file is executable if it starts with #!, and a note says why", async () => {
  const { cli, warnings } = onDriveC("no-such-git");
  expect(await modesIn(cli, "/C:/windows/bin")).toEqual({ "": 0o755, "library.sh": 0o755, run: 0o644 });
  expect(warnings).toEqual([expect.stringContaining("Git did not answer")]);
});

test("CRLF is named once, and stays", async () => {
  const { cli, warnings } = onDriveC();
  await localDirectories(cli).read("/C:/crlf/bin");
  const mount = await localDirectories(cli).read("/C:/crlf/bin/library.sh");
  expect(mount?.files).toMatchObject([{ bytes: Buffer.from("#!/bin/sh\r\n") }]);
  expect(warnings).toEqual([expect.stringMatching(/library.sh .* #! .* CRLF/), expect.stringContaining("eol=lf")]);
});

test("an upgrade keeps the modes that the deployed release has", async () => {
  const { cli } = on("linux");
  const modesAfter = async (mode: number) => {
    const mounts = {
      "/srv/shop/bin": { kind: "directory" as const, isEditable: true, files: [{ path: "run", mode }] },
    };
    const origin = { root: "/srv/shop", directory: "/srv/shop", texts: {}, mounts };
    const source = await withDeployedModes(localDirectories(cli), `${root}/002`, async () => origin).read(
      `${root}/002/bin`,
    );
    return Array.isArray(source?.files) && source.files.map((file) => file.mode);
  };
  expect(await modesAfter(0o775)).toEqual([0o644, 0o775]);
  expect(await modesAfter(0o755)).toEqual([0o644, 0o755]);
});
