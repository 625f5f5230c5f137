/** The four ways to deploy the project "shop". Each one removes services that are no longer in the file. */
import { deployPath } from "../../../apps/deploy/protocol/protocol.ts";
import type { Files } from "../../workloads/deploys/cluster.ts";
import { projectDir, type Shop } from "../shop.test_support.ts";

export interface Outcome {
  /** The exit code is 0, or the console shows a success. */
  readonly isOk: boolean;
  readonly output: string;
}

export interface EntryPoint {
  readonly name: string;
  readonly rollsBack: boolean;
  /** `allow` has the IDs of the confirmed hazards. */
  deploy(shop: Shop, files: Files, allow?: readonly string[]): Promise<Outcome>;
}

async function run(shop: Shop, line: string, allow: readonly string[] = []): Promise<Outcome> {
  const argv = [...line.split(" "), ...allow.flatMap((id) => ["--allow", id])];
  const { code, stdout, stderr } = await shop.cluster.wherry(projectDir, argv, 1_200_000);
  if (code !== 0 && code !== 1) throw new Error(`${line} exited with ${code}: ${stdout}${stderr}`);
  return { isOk: code === 0, output: stdout + stderr };
}

const command = (name: string, flags: string, rollsBack: boolean): EntryPoint => ({
  name,
  rollsBack,
  async deploy(shop, files, allow) {
    await shop.cluster.writeProjectFiles(projectDir, files);
    return run(shop, `${name} ${flags} --remove-orphans`, allow);
  },
});

const consoleRoute: EntryPoint = {
  name: "the console",
  rollsBack: true,
  async deploy(shop, texts, allow) {
    const files = Object.entries(texts).map(([path, text]) => ({ path, text }));
    const output = await shop.cluster.post(`${deployPath}/apply`, { files, allow, prune: true });
    return { isOk: output.includes('"isOk":true'), output };
  },
};

export const gitSource: EntryPoint = {
  name: "a Git source",
  rollsBack: true,
  async deploy(shop, files, allow = []) {
    if (allow.length > 0) return run(shop, "source set shop", allow);
    const url = await shop.cluster.push("team/shop", files);
    if ((await shop.run("source list")).stdout.includes("shop")) return run(shop, "source sync shop");
    const outcome = await run(shop, `source add ${url} --prune`);
    await shop.cluster.writeProjectFiles(projectDir, { token: "made-for-the-test" });
    await shop.run("source commit-status shop --token-file token --provider forgejo");
    return outcome;
  },
};

export const deployCommand = command("deploy", "--timeout 3m", true);

export const entryPoints: readonly EntryPoint[] = [
  deployCommand,
  command("compose up", "--wait --wait-timeout 180", false),
  consoleRoute,
  gitSource,
];
