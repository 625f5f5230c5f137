import { execFileSync, spawnSync } from "node:child_process";
import { join } from "node:path";
import { must } from "../e2e/support/command.ts";
import type { DockerInNamespace } from "../e2e/support/docker_in_namespace.ts";
import type { RealApp } from "./real_app.ts";

const imagePrefix = "localhost:5000";

/** Builds the images that this machine lacks. Returns their names here, by their usual names. */
export function buildImages(images: RealApp["images"]): Record<string, string> {
  const names = Object.fromEntries(
    Object.entries(images).map(([usualName, image]) => [usualName, `${imagePrefix}/${image}`]),
  );
  // build.sh waits for any other build, even if it has nothing to do.
  if (spawnSync("docker", ["image", "inspect", ...Object.values(names)], { stdio: "ignore" }).status === 0)
    return names;
  const recipes = Object.values(images).map((image) =>
    image
      .replace(/^postgres:1[78]$/, "postgres-majors")
      .replace(/:.*/, "")
      .replace("debian", "languages"),
  );
  const tags = Object.values(images).flatMap((image) => /^languages:(.+)/.exec(image)?.[1] ?? []);
  const env = { ...process.env, PREFIX: imagePrefix, LANGUAGE_TAGS: tags.join(" ") };
  execFileSync(join(import.meta.dirname, "images/build.sh"), recipes, { env, stdio: "inherit" });
  return names;
}

/** Loads the images into the host's Docker under their usual names. */
export async function loadImages(host: DockerInNamespace, images: RealApp["images"]): Promise<void> {
  const built = buildImages(images);
  const docker = ["docker", "-H", `unix://${host.socket}`];
  // One archive has the layers that the images share only once.
  const script = `docker save ${Object.values(built).join(" ")} | "$@" load`;
  await must("sh", ["-c", script, "sh", ...docker], { timeoutMs: 900_000 });
  for (const [usualName, image] of Object.entries(built)) await host.inside(...docker, "tag", image, usualName);
}
