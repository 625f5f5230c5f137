/** The real Docker Compose, from conda-forge. */
import { tmpdir } from "node:os";
import { join } from "node:path";
import { capture } from "./command.ts";

/** The path of the executable, or null if it cannot be installed. */
export async function installedCompose(): Promise<string | null> {
  const prefix = join(tmpdir(), "wherry-docker-compose");
  const found = () => Bun.which("docker-compose", { PATH: join(prefix, "bin") });
  if (found() === null && Bun.which("micromamba") !== null) {
    const create = ["create", "-y", "-p", prefix, "-c", "conda-forge", "docker-compose>=5"];
    await capture("micromamba", create, { timeoutMs: 120_000 }).catch(console.warn);
  }
  if (found() === null)
    console.warn("skipped: comparison with Docker Compose (micromamba cannot install docker-compose)");
  return found();
}
