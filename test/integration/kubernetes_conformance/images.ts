import { createHash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { must } from "../../e2e/support/command.ts";
import { kubernetesSource, programPath, suiteDirectory } from "./programs.ts";

const recipes = join(import.meta.dirname, "images.sh");
const recipesHash = createHash("sha256").update(readFileSync(recipes)).digest("hex").slice(0, 12);

/** The stand-ins for the suite's images, as `docker save` writes them. */
export const imageArchive = join(suiteDirectory, `images-${recipesHash}.tar`);

export async function buildImages(): Promise<void> {
  if (existsSync(imageArchive)) return;
  console.log("Building stand-ins for the suite's images");
  const args = [await kubernetesSource(), programPath(""), join(suiteDirectory, "images"), imageArchive];
  await must(recipes, args, { timeoutMs: 3_600_000 });
}
