import { join } from "node:path";
import { buildProgramImage } from "../../../scripts/test_images.ts";
import { must } from "./command.ts";
import { root } from "./node_under_test.ts";

/** Compiles a program in test/e2e/programs, and returns the executable's path. */
export async function compileProgram(name: string): Promise<string> {
  const executable = join(root, "dist", name);
  const source = join(import.meta.dirname, "..", "programs", `${name}.ts`);
  await must(process.execPath, ["build", "--compile", "--outfile", executable, source], { timeoutMs: 120_000 });
  return executable;
}

/** Compiles such a program into an image: `drain_server` becomes `wherry-drain-server:latest`. */
export async function programImage(name: string): Promise<void> {
  await buildProgramImage(`wherry-${name.replaceAll("_", "-")}:latest`, await compileProgram(name));
}
