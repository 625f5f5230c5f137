/** Builds the unmodified suite, and the programs of its images, from their Go modules. */
import { existsSync, mkdirSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { cacheDirectory } from "../../../scripts/cache_directory.ts";
import { must } from "../../e2e/support/command.ts";

const [minor, patch] = [37, 2];
export const suiteVersion = `v1.${minor}.${patch}`;
export const suiteDirectory = join(cacheDirectory, `kubernetes-conformance-${suiteVersion}`);
export const programPath = (name: string): string => join(suiteDirectory, "bin", name);

const kubernetes = `k8s.io/kubernetes@${suiteVersion}`;
const moduleDirectory = join(suiteDirectory, "module");
/** The versions of the other modules are those that Kubernetes requires. */
const packages: Readonly<Record<string, string>> = {
  "e2e.test": "k8s.io/kubernetes/test/e2e",
  ginkgo: "github.com/onsi/ginkgo/v2/ginkgo",
  kubectl: "k8s.io/kubernetes/cmd/kubectl",
  agnhost: "k8s.io/kubernetes/test/images/agnhost",
  nonewprivs: "k8s.io/kubernetes/test/images/nonewprivs",
  "regression-issue-74839": "k8s.io/kubernetes/test/images/regression-issue-74839",
  "sample-apiserver": "k8s.io/sample-apiserver",
  etcd: "go.etcd.io/etcd/server/v3",
};
const versionFlags = Object.entries({ gitVersion: suiteVersion, gitMajor: 1, gitMinor: minor }).map(
  ([name, value]) => `-X k8s.io/component-base/version.${name}=${value}`,
);
/** Without inlining and debug information, the build needs much less time and memory. */
const buildFlags = ["-mod=mod", `-ldflags=-s -w ${versionFlags.join(" ")}`, "-gcflags=all=-l -dwarf=false"];

const go = (...args: string[]): Promise<string> => must("go", args, { cwd: moduleDirectory, timeoutMs: 7_200_000 });

async function downloadKubernetes(): Promise<{ readonly Dir: string; readonly GoMod: string }> {
  const Download = z.object({ Dir: z.string(), GoMod: z.string() });
  return Download.parse(JSON.parse(await go("mod", "download", "-json", kubernetes)));
}

export const kubernetesSource = async (): Promise<string> => (await downloadKubernetes()).Dir;

/** Kubernetes' go.mod points to staging directories that its archive omits, so their published modules are used. */
async function createModule(): Promise<void> {
  mkdirSync(moduleDirectory, { recursive: true });
  if (!existsSync(join(moduleDirectory, "go.mod"))) await go("mod", "init", "conformance");
  const goMod = readFileSync((await downloadKubernetes()).GoMod, "utf8");
  const staging = [...goMod.matchAll(/(\S+) => \.\/staging/g)].map(([, name]) => name);
  const replacements = staging.map((name) => `-replace=${name}=${name}@v0.${minor}.${patch}`);
  await go("mod", "edit", `-require=${kubernetes}`, ...replacements);
}

export async function buildPrograms(): Promise<void> {
  const missing = Object.entries(packages).filter(([name]) => !existsSync(programPath(name)));
  if (missing.length > 0) await createModule();
  for (const [name, source] of missing) {
    console.log(`Building ${source}`);
    const command = name.endsWith(".test") ? ["test", "-c", "-vet=off"] : ["build"];
    const partial = programPath(`${name}.partial`);
    await go(...command, ...buildFlags, "-o", partial, source);
    renameSync(partial, programPath(name));
  }
}
