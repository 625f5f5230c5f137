/** Checks the clients that `./scripts/build.sh --client all` writes, and runs the one for this host. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { signAdHoc, signatureProblem } from "../../packaging/mach_o.ts";
import { clientPlatforms, executableSuffix, type Platform } from "../../packaging/platforms.ts";
import { executableArchitecture, processArchitecture } from "../../src/env/architecture.ts";
import { root } from "./support/node_under_test.ts";

const pathOf = (platform: Platform) => join(root, "dist", `wherry-client-${platform}${executableSuffix(platform)}`);

function run(...args: string[]) {
  const command = [pathOf(`linux-${processArchitecture()}`), ...args];
  const { exitCode, stdout, stderr } = Bun.spawnSync(command, { env: {}, cwd: "/", timeout: 30_000 });
  return { code: exitCode, out: stdout.toString(), err: stderr.toString() };
}

test.each([...clientPlatforms])("the client for %s is a program of that platform, without the server", (platform) => {
  const file = readFileSync(pathOf(platform));
  const [system, architecture] = platform.split("-");
  if (system === "linux") expect<unknown>(executableArchitecture(file)).toBe(architecture);
  if (system === "darwin") expect(file.readUInt32LE(4)).toBe(architecture === "arm64" ? 0x0100000c : 0x01000007);
  if (system === "windows") expect(file.readUInt16LE(file.readUInt32LE(0x3c) + 4)).toBe(0x8664);
  expect([file.includes("works only on a server"), file.includes("thaw-containers")]).toEqual([true, false]);
});

test.each(["darwin-amd64", "darwin-arm64"] as const)(
  "%s has a valid signature, which a changed byte breaks",
  (name) => {
    const file = readFileSync(pathOf(name));
    expect(signatureProblem(file)).toBeUndefined();
    file.write("W", file.indexOf("works only on a server"));
    expect(signatureProblem(file)).toMatch(/^the hash of page \d+ is wrong$/);
  },
);

test("our signature is, byte for byte, the one that Bun writes for arm64", () => {
  const file = readFileSync(pathOf("darwin-arm64"));
  expect(signAdHoc(file, "a.out").equals(file)).toBe(true);
});

test("the client has the manual and the licences, and refuses to run a node", () => {
  expect(JSON.parse(run("version", "--client", "-o", "json").out).clientVersion.clientOnly).toBe(true);
  expect(run("manual", "client").out).toContain("wherry login");
  expect(run("licenses").out).toContain("commander");
  expect(run("up")).toMatchObject({ code: 2, err: expect.stringContaining("works only on a server") });
});
