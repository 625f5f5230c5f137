/** Gives a host without internet access the programs that Wherry's package recommends, from this machine. */
import { cp } from "node:fs/promises";
import { join } from "node:path";
import { debianDocker, pathForBuilds } from "../../../scripts/docker_releases.ts";

/** `shared` is the directory that the hosts see as /shared. */
export async function shareTools(shared: string): Promise<void> {
  await cp(debianDocker("trixie"), join(shared, "docker"), { recursive: true });
  await cp(join(pathForBuilds().split(":")[0] ?? "", "docker-buildx"), join(shared, "docker-buildx"));
  await cp(Bun.which("restic") ?? "restic", join(shared, "restic"), { dereference: true });
}

/** Replaces Debian 12's Docker, which cannot start a builder if this machine lacks any capability. */
export const installTools = `
  for path in /shared/docker/*; do install $path "$(command -v $(basename $path))"; done
  install /shared/docker-buildx /shared/restic /usr/local/bin
  systemctl restart containerd docker`;
