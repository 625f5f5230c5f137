/** The health checks of the databases that `--with` adds. Editing one restarts that database in every app. */
import { equalJson } from "../../lib/json/fields.ts";
import { fieldOf } from "../../lib/record.ts";

/** By service name, in Compose's syntax. */
export const addedHealthTests = {
  // The server that initializes a new database listens only on a Unix socket.
  postgres: ["CMD", "pg_isready", "-h", "127.0.0.1", "-U", "app"],
  mariadb: ["CMD", "healthcheck.sh", "--connect", "--innodb_initialized"],
  redis: ["CMD-SHELL", "redis-cli ping | grep -q PONG"],
} as const;

export const addedHealthTiming = { interval: "10s", start_period: "5m", start_interval: "1s" } as const;

/** Whether the container's readiness probe is one of these. It has no mark, because adding one would restart it. */
export function hasAddedHealthCheck(container: { readonly name: string }): boolean {
  const [kind, ...args] = Object.entries(addedHealthTests).find(([name]) => name === container.name)?.[1] ?? [];
  const command = kind === "CMD" ? args : ["/bin/sh", "-c", ...args];
  const periodOf = (probe: string) => `${fieldOf(container, probe, "periodSeconds")}s`;
  return (
    equalJson(fieldOf(container, "readinessProbe", "exec", "command"), command) &&
    periodOf("readinessProbe") === addedHealthTiming.interval &&
    periodOf("startupProbe") === addedHealthTiming.start_interval
  );
}
