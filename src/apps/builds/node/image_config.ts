/** Reads what a deploy needs from an image's configuration. Does no I/O. */

import { isRecord } from "../../../lib/record.ts";
import { postgresOfConfig } from "../../../wherry_api/deploy/postgres_image.ts";
import type { BuiltImage } from "../protocol.ts";

const protocols = ["TCP", "UDP", "SCTP"] as const;
const keysOf = (value: unknown) => (isRecord(value) ? Object.keys(value) : []);

export function factsOfConfig(
  config: Readonly<Record<string, unknown>> | null | undefined,
): Pick<BuiltImage, "ports" | "volumes" | "postgres"> {
  const ports = keysOf(config?.ExposedPorts).flatMap((text) => {
    const [, digits = "0", name = "TCP"] = /^(\d{1,5})(?:\/(\w+))?$/.exec(text.toUpperCase()) ?? [];
    const port = Number(digits);
    const protocol = protocols.find((known) => known === name);
    return protocol === undefined || port < 1 || port > 65535 ? [] : [{ port, protocol }];
  });
  const postgres = postgresOfConfig(config);
  return {
    ports: ports.sort((a, b) => a.port - b.port),
    volumes: keysOf(config?.Volumes).sort(),
    ...(postgres && { postgres }),
  };
}
