import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { must } from "../e2e/support/command.ts";
import type { DockerInNamespace } from "../e2e/support/docker_in_namespace.ts";
import type { RealApp } from "./real_app.ts";

const imagePrefix = "localhost:5000";

/** Builds the images that this machine lacks, and loads them into the host's Docker under their usual names. */
export async function loadImages(host: DockerInNamespace, images: RealApp["images"]): Promise<void> {
  const recipes = Object.values(images).map((image) => image.replace(/:.*/, ""));
  const env = { ...process.env, PREFIX: imagePrefix };
  execFileSync(join(import.meta.dirname, "images/build.sh"), recipes, { env, stdio: "inherit" });
  const docker = ["docker", "-H", `unix://${host.socket}`];
  const built = Object.values(images).map((image) => `${imagePrefix}/${image}`);
  // One archive has the layers that the images share only once.
  await must("sh", ["-c", `docker save ${built.join(" ")} | "$@" load`, "sh", ...docker], { timeoutMs: 900_000 });
  for (const [usualName, image] of Object.entries(images))
    await host.inside(...docker, "tag", `${imagePrefix}/${image}`, usualName);
}
