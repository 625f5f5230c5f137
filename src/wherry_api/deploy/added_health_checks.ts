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

/** The checks of the built-in templates: the service, its interval, and a distinctive part of its command. */
const templateChecks = [
  ["gitea", "60s", "/api/healthz\n[ ! -e /tmp/has-admin ]"],
  ["db", "30s", "pg_isready -h 127.0.0.1 -U gitea"],
  ["node-red", "60s", "curl -fsS -o /dev/null http://127.0.0.1:1880/auth/login"],
  ["wordpress", "60s", "http://127.0.0.1/wp-login.php | grep -q '^[1-4]'"],
  ["db", "30s", "healthcheck.sh --connect --innodb_initialized"],
] as const;

const periodOf = (container: object, probe: string) => `${fieldOf(container, probe, "periodSeconds")}s`;

/** Whether Wherry wrote the container's readiness probe, for `--with` or in a built-in template. */
export function hasOwnHealthCheck(container: { readonly name: string }): boolean {
  const command = [fieldOf(container, "readinessProbe", "exec", "command")].flat().join(" ");
  const isOfTemplate = templateChecks.some(
    ([name, interval, part]) =>
      name === container.name && interval === periodOf(container, "readinessProbe") && command.includes(part),
  );
  return (isOfTemplate && periodOf(container, "startupProbe") === "2s") || hasAddedHealthCheck(container);
}

/** Whether the container's readiness probe is one of `--with`. It has no mark, because adding one would restart it. */
export function hasAddedHealthCheck(container: { readonly name: string }): boolean {
  const [kind, ...args] = Object.entries(addedHealthTests).find(([name]) => name === container.name)?.[1] ?? [];
  const command = kind === "CMD" ? args : ["/bin/sh", "-c", ...args];
  return (
    equalJson(fieldOf(container, "readinessProbe", "exec", "command"), command) &&
    periodOf(container, "readinessProbe") === addedHealthTiming.interval &&
    periodOf(container, "startupProbe") === addedHealthTiming.start_interval
  );
}
