/** Builds a kustomization with a program of the host. Wherry does not include Kustomize. */
import type { CommandRunner } from "../../../env/command_runner.ts";
import { concatBytes } from "../../../lib/bytes.ts";
import { DeployError } from "../../model/api/context.ts";

const programs = [
  ["kustomize", "build"],
  ["kubectl", "kustomize"],
] as const;
/** Some builds of kubectl print their error as a log line. */
const klogFailure = /^[EF]\d{4} [^\]\n]*\] "command failed" err="(.*)"$/gm;
/** Long enough to clone a remote base. */
const timeoutMs = 120_000;

/** `target` is an absolute path or a URL. Throws DeployError if no program is installed, or if the build fails. */
export async function buildKustomization(
  commandRunner: CommandRunner,
  target: string,
): Promise<{ readonly yaml: Uint8Array; readonly warnings: string }> {
  for (const [program, command] of programs) {
    const { output, exited } = commandRunner.start(program, [command, target], undefined, timeoutMs);
    const [chunks, exit] = await Promise.allSettled([Array.fromAsync(output), exited]);
    if (exit.status === "rejected") continue;
    const { code, stderr } = exit.value;
    if (code === 0 && chunks.status === "fulfilled") return { yaml: concatBytes(chunks.value), warnings: stderr };
    const message = stderr
      .replace(klogFailure, (_, quoted: string) => quoted.replace(/\\(.)/g, (_, char) => (char === "n" ? "\n" : char)))
      .replace(/^error: /gim, "");
    const cause = message || `it was stopped, or took more than ${timeoutMs / 1000} s`;
    throw new DeployError(`${program} ${command} failed: ${cause}`);
  }
  throw new DeployError("a kustomization needs kustomize or kubectl, and neither is on the PATH: install one of them");
}
