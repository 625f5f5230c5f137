import { afterAll, beforeAll, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { prepareBuild } from "../../apps/load/builds/files/prepare.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { realLocalFiles } from "../../env/real/fs/local_files.ts";
import { realCommandRunner } from "../../env/real/host/command_runner.ts";
import type { Cli } from "../cli.ts";
import { localDirectories } from "../compose/files.ts";
import { cliWith } from "../laptop/cli.test_support.ts";
import { onWindows } from "../laptop/windows.ts";
import { checkoutOf } from "./checkout.ts";
import { diskBuildFiles } from "./disk_files.ts";

const root = mkdtempSync(join(tmpdir(), "checkout-"));
const sh = (script: string) => execFileSync("sh", ["-ec", `umask 022; ${script}`], { cwd: root });
afterAll(() => rmSync(root, { recursive: true }));
beforeAll(() => {
  sh(`mkdir -p origin/bin origin/docker; cd origin
    echo 'FROM scratch' >docker/file; ln -s docker/file Dockerfile; ln -s bin tools
    echo true >bin/run; chmod +x bin/run; echo '#!/bin/sh' >bin/library.sh; echo tracked >docker/.DS_Store
    echo .git >.dockerignore; git init -q; git add .; git -c user.name=a -c user.email=a@example.com commit -qm first; cd ..
    (umask 002; git clone -q origin 002)
    git clone -q origin macos; touch macos/bin/.DS_Store macos/._Dockerfile
    git clone -q -c core.symlinks=false origin windows; touch windows/Thumbs.db; chmod -R a=rwX,a-x,a+X windows
    git clone -q -c core.autocrlf=true origin crlf`);
});

const effects = { disk: realDisk, files: realLocalFiles, commandRunner: realCommandRunner };
const on = (platform: string, umask = 0o002) => cliWith({ ...effects, platform, umask, isClient: true });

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

test("one commit gives the same build and the same mounts on every system and with the umask 002", async () => {
  const expected = await deployed(on("linux").cli, `${root}/origin`);
  expect(expected.files).toEqual([
    ["library.sh", 0o644],
    ["run", 0o755],
  ]);
  expect(await deployed(on("linux").cli, `${root}/002`)).toEqual(expected);
  expect(await deployed(on("darwin").cli, `${root}/macos`)).toEqual(expected);
  expect(await deployed(onDriveC().cli, "/C:/windows")).toEqual(expected);
});

test.each([
  [0o022, "chmod 775 bin"],
  [0o022, "chmod -R g+w ."],
  [0o022, "chmod g+s bin"],
  [0o022, "chmod 600 bin/library.sh; chmod 777 bin"],
  [0o022, "chmod 700 .git; chmod 600 bin/library.sh"],
  [0o002, "chmod -R 775 bin"],
  [0o002, "chmod -R 777 ."],
  [0o002, "chmod -R g-w .; chmod 775 bin"],
  [0o002, "rm -rf .git"],
  [0o027, "true"],
  [0o077, "true"],
])("with the umask %d, all modes stay after: %s", async (umask, change) => {
  const clone = mkdtempSync(join(root, "chosen-"));
  sh(`umask ${umask.toString(8)}; git clone -q origin ${clone}/app; cd ${clone}/app; ${change}`);
  const bin = `${clone}/app/bin`;
  const onDisk = Object.fromEntries(await Array.fromAsync(realLocalFiles.walk(bin), (one) => [one.path, one.mode]));
  for (const platform of ["linux", "darwin"]) expect(await modesIn(on(platform, umask).cli, bin)).toEqual(onDisk);
});

test("what Git does not track keeps its mode", async () => {
  sh("umask 002; git clone -q origin untracked; mkdir untracked/bin/cache");
  expect(await modesIn(on("linux").cli, `${root}/untracked/bin`)).toMatchObject({ "": 0o755, cache: 0o775 });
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

test("the server's executable keeps the modes of the umask 002", async () => {
  sh("umask 002; git clone -q origin on-server");
  const { cli } = cliWith({ ...effects, platform: "linux", umask: 0o002 });
  const bin = join(root, "on-server/bin");
  expect(await modesIn(cli, bin)).not.toEqual(await modesIn(on("linux").cli, bin));
  expect(await modesIn(cli, bin)).toEqual(await modesIn(on("linux", 0o022).cli, bin));
});
