/** Gives a new PostgreSQL with continuous backups small segments. See "Segment size" in data/volumes/wal/DESIGN.md. */
import { hasArchiveArgs } from "../../wherry_api/deploy/databases.ts";
import type { ContainerConfig, ObservedImage } from "./runtime.ts";

const name = "POSTGRES_INITDB_ARGS";
/** These defaults shrink with the segments. initdb can set them from version 16. */
const usualLimits = "-c max_wal_size=1GB -c min_wal_size=80MB -c wal_buffers=4MB";

/** The image's entrypoint reads the variable only if the data directory is empty. */
export function withSmallSegments(config: ContainerConfig, image: ObservedImage): ContainerConfig {
  const given = (variable: string) => config.env.findLast((one) => one.name === variable)?.value;
  const own = given(name) ?? image.initdbArgs ?? "";
  // The entrypoint refuses the variable beside its _FILE form.
  if (!hasArchiveArgs(config) || own.includes("--wal-seg") || given(`${name}_FILE`)) return config;
  const value = ["--wal-segsize=1", (image.postgres?.major ?? 0) >= 16 && usualLimits, own].filter(Boolean).join(" ");
  return { ...config, env: [...config.env.filter((one) => one.name !== name), { name, value }] };
}
