/** Converts Docker's configured OCI runtimes to Kubernetes runtime handlers. Does no I/O. */
import { z } from "zod";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import type { RuntimeHandler } from "../container/runtime.ts";
import type { Info } from "./responses.ts";

const Features = z.object({ mountOptions: z.array(z.string()).default([]) });
/**
 * The key of a runtime's OCI features document in `GET /info`. Docker 25 and later include this document if the runtime
 * provides it.
 */
const featuresKey = "org.opencontainers.runtime-spec.features";

function mountOptionsOf(features: string | undefined): readonly string[] {
  return tryParseJsonAs(Features, features ?? "{}")?.mountOptions ?? [];
}

/** Lists the runtime handlers. The default runtime comes first, with the name "". */
export function runtimeHandlers(info: z.infer<typeof Info>): RuntimeHandler[] {
  const [major = 0, minor = 0] = info.KernelVersion.split(".").map((part) => Number.parseInt(part, 10));
  // Recursive read-only mounts (the "rro" option) need mount_setattr(2), which was added in Linux 5.12.
  const hasMountSetattr = major > 5 || (major === 5 && minor >= 12);
  const runtimes = info.Runtimes ?? {};
  const handler = (name: string, runtime: string) => ({
    name,
    recursiveReadOnly: hasMountSetattr && mountOptionsOf(runtimes[runtime]?.status?.[featuresKey]).includes("rro"),
  });
  // Skip names such as "io.containerd.runc.v2", because a RuntimeClass handler must be a DNS label.
  const names = Object.keys(runtimes).filter((name) => /^[a-z0-9]([-a-z0-9]*[a-z0-9])?$/.test(name));
  return [handler("", info.DefaultRuntime), ...names.sort().map((name) => handler(name, name))];
}
