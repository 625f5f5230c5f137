import { expect, test } from "bun:test";
import { appendFile, mkdtemp, readFile, rm, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realEnv } from "../../env/real/env.ts";
import { writeKubeconfig } from "./kubeconfig_file.ts";

test("the kubeconfig's mode follows --write-kubeconfig-mode, and the user's edits are kept", async () => {
  const directory = await mkdtemp(join(tmpdir(), "wherry-kubeconfig-"));
  const path = join(directory, "config");
  const env = realEnv({ logLevel: "error", logFormat: "text" });
  const modeAfterStart = async (writeKubeconfigMode?: number) => {
    const config = { dataDir: directory, writeKubeconfig: path, writeKubeconfigMode };
    await writeKubeconfig(env, config, { server: "https://127.0.0.1:6443", caPem: "ca", token: "secret" });
    return (await stat(path)).mode & 0o777;
  };
  try {
    expect(await modeAfterStart()).toBe(0o600);
    await appendFile(path, "# mine\n");
    expect([await modeAfterStart(0o644), await modeAfterStart(0o640), await modeAfterStart()]).toEqual([
      0o644, 0o640, 0o600,
    ]);
    expect(await readFile(path, "utf8")).toEndWith("# mine\n");
  } finally {
    await rm(directory, { recursive: true });
  }
});
