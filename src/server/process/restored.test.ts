import { expect, test } from "bun:test";
import { mkdir, mkdtemp, readdir, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePort } from "../../env/real/real.test_support.ts";

const main = join(import.meta.dir, "../../main.ts");
/**
 * The directory with one backup from each release, taken with that release's `wherry backup now`. Never delete these
 * files.
 */
const oldBackups = join(import.meta.dir, "../../data/backup/testdata");
const environment = { ...process.env, WHERRY_BACKUP_PASSPHRASE: "a passphrase for tests" };

const run = (args: readonly string[], extraEnv: Readonly<Record<string, string>> = {}) =>
  Bun.spawn([process.execPath, main, ...args], {
    env: { ...environment, ...extraEnv },
    stdin: "ignore",
    stdout: "pipe",
    stderr: "pipe",
  });

async function wherry(args: readonly string[], extraEnv?: Readonly<Record<string, string>>): Promise<string> {
  const command = run(args, extraEnv);
  const [out, err, code] = await Promise.all([
    new Response(command.stdout).text(),
    new Response(command.stderr).text(),
    command.exited,
  ]);
  if (code !== 0) throw new Error(`wherry ${args.join(" ")} ended with ${code}: ${err}`);
  return out;
}

/** Runs `work` while a server without a kubelet or a proxy runs on `dataDir`. */
async function withServer(dataDir: string, work: (kubeconfigEnv: Readonly<Record<string, string>>) => Promise<void>) {
  const port = String(await freePort());
  const flags = ["--data-dir", dataDir, "--https-listen-port", port, "--bind-address", "127.0.0.1"];
  const node = run(["up", ...flags, "--node-ip", "192.0.2.7", "--disable", "kubelet,proxy"]);
  try {
    const { value } = await node.stdout.getReader().read();
    if (value === undefined) throw new Error(await new Response(node.stderr).text());
    void node.stderr.cancel();
    await work({ KUBECONFIG: join(dataDir, "kubeconfig.yaml") });
  } finally {
    node.kill("SIGTERM");
    await node.exited;
  }
}

test("a backup from each earlier release can be restored and backed up again", async () => {
  const directory = await mkdtemp(join(tmpdir(), "wherry-restored-"));
  // Each backup contains a Secret named "till", whose key "pin" has the value 4711.
  const getPinArgs = ["get", "secret", "till", "-n", "shop", "-o", "jsonpath={.data.pin}"];
  try {
    await mkdir(join(directory, "backups"));
    for (const file of await readdir(oldBackups)) {
      const first = join(directory, `${file}-1`);
      const second = join(directory, `${file}-2`);
      expect(await wherry(["restore", join(oldBackups, file), "--data-dir", first])).toContain(
        "Restored the backup of",
      );
      let newBackup = "";
      await withServer(first, async (kubeconfigEnv) => {
        expect(await wherry(getPinArgs, kubeconfigEnv)).toBe(btoa("4711"));
        expect(await wherry(["get", "deployments", "-n", "shop", "-o", "name"], kubeconfigEnv)).toBe(
          "deployment.apps/web\n",
        );
        await wherry(["delete", "secret", "till", "-n", "shop"], kubeconfigEnv);
        const restoreOutput = await wherry(["restore", join(oldBackups, file), "-n", "shop"], kubeconfigEnv);
        expect(restoreOutput).toContain("secrets/till restored\ndeployments/web already exists, unchanged\n");
        expect(await wherry(getPinArgs, kubeconfigEnv)).toBe(btoa("4711"));
        const args = ["backup", "now", "--to", join(directory, "backups")];
        newBackup = (await wherry(args, kubeconfigEnv)).split(" ")[0] ?? "";
      });
      await wherry(["restore", newBackup, "--data-dir", second]);
      expect(await readFile(join(second, "pki/ca.crt"), "utf8")).toBe(
        await readFile(join(first, "pki/ca.crt"), "utf8"),
      );
      await withServer(second, async (kubeconfigEnv) =>
        expect(await wherry(getPinArgs, kubeconfigEnv)).toBe(btoa("4711")),
      );
    }
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}, 300_000);
