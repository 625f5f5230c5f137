/** The current sources as a later version, for the tests that upgrade a cluster. */
import { randomUUID } from "node:crypto";
import { statSync } from "node:fs";
import { rename } from "node:fs/promises";
import { join } from "node:path";
import { must } from "./command.ts";
import { executable, root } from "./node_under_test.ts";

export const laterRelease = "9.9.9";
export const laterVersion = `${laterRelease}+g0123abcd`;

/** Resolves to the path of the executable. Test files share it until the executable under test is built again. */
export async function laterExecutable(): Promise<string> {
  const path = join(root, "dist", "wherry-later");
  if ((statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0) > statSync(executable).mtimeMs) return path;
  // Another test file may be building it at the same time.
  const partial = `${path}.${randomUUID()}`;
  const args = ["scripts/build.ts", "--outfile", partial, "--version", laterVersion];
  await must(process.execPath, args, { cwd: root, timeoutMs: 600_000 });
  await rename(partial, path);
  return path;
}
