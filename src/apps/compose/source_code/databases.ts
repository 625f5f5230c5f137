// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are Compose variables
/**
 * The services that `--with` adds to a Dockerfile app, in Compose's syntax. Editing a definition restarts that database
 * in every app, and the names of its volume and its password identify stored data. Only `defaultVersion` may change.
 */

import { addedHealthTests, addedHealthTiming } from "../../../wherry_api/deploy/added_health_checks.ts";

export interface Database {
  readonly defaultVersion: string;
  /** The generated variable (see ../project/coolify.ts). */
  readonly passwordVariable: string;
  readonly urlVariable: string;
  readonly url: string;
  dataPath(version: string): string;
  readonly settings: Readonly<Record<string, unknown>>;
  readonly healthTest: readonly string[];
  readonly dumpCommand: string;
}

const redisOptions = ["--appendonly", "yes", "--requirepass"];

const databases = new Map<string, Database>([
  [
    "postgres",
    {
      // A tag without its distribution moves to the next Debian release, whose collations differ.
      defaultVersion: "17-trixie",
      passwordVariable: "SERVICE_PASSWORD_POSTGRES",
      urlVariable: "DATABASE_URL",
      url: "postgresql://app:${SERVICE_PASSWORD_POSTGRES}@postgres:5432/app",
      // The image's VOLUME moved in version 18.
      dataPath: (version) => (Number.parseInt(version, 10) < 18 ? "/var/lib/postgresql/data" : "/var/lib/postgresql"),
      settings: { environment: { POSTGRES_USER: "app", POSTGRES_PASSWORD: "${SERVICE_PASSWORD_POSTGRES}" } },
      healthTest: addedHealthTests.postgres,
      dumpCommand: "pg_dump -U app --clean --if-exists app",
    },
  ],
  [
    "mariadb",
    {
      defaultVersion: "11.8",
      passwordVariable: "SERVICE_PASSWORD_MARIADB",
      urlVariable: "DATABASE_URL",
      url: "mysql://app:${SERVICE_PASSWORD_MARIADB}@mariadb:3306/app",
      dataPath: () => "/var/lib/mysql",
      settings: {
        environment: {
          MARIADB_DATABASE: "app",
          MARIADB_USER: "app",
          MARIADB_PASSWORD: "${SERVICE_PASSWORD_MARIADB}",
          MARIADB_ROOT_PASSWORD: "${SERVICE_PASSWORD_MARIADB}",
          MARIADB_ROOT_HOST: "localhost",
          MARIADB_AUTO_UPGRADE: "1",
        },
      },
      healthTest: addedHealthTests.mariadb,
      dumpCommand:
        'MYSQL_PWD="$$MARIADB_ROOT_PASSWORD" mariadb-dump -u root --single-transaction --routines --events app',
    },
  ],
  [
    "redis",
    {
      defaultVersion: "8",
      passwordVariable: "SERVICE_PASSWORD_REDIS",
      urlVariable: "REDIS_URL",
      url: "redis://:${SERVICE_PASSWORD_REDIS}@redis:6379/0",
      dataPath: () => "/data",
      settings: {
        command: ["redis-server", ...redisOptions, "${SERVICE_PASSWORD_REDIS}"],
        environment: { REDISCLI_AUTH: "${SERVICE_PASSWORD_REDIS}" },
      },
      healthTest: addedHealthTests.redis,
      dumpCommand: "redis-cli --rdb -",
    },
  ],
]);

/** In the setting, this name stands for the service postgres with another image. */
export const pgvector = "pgvector";
const pgvectorPrefix = "pgvector/pgvector:pg";

/** The names that the `databases` setting takes. */
export const databaseNames = [...databases.keys()].toSpliced(1, 0, pgvector);
export const serviceOfDatabase = (name: string): string => (name === pgvector ? "postgres" : name);
export const passwordVariables = [...databases.values()].map(({ passwordVariable }) => passwordVariable);
export const databaseVolume = (name: string) => `${serviceOfDatabase(name)}-data`;

/** Returns the services for the `databases` setting, each with its name in the setting. Unknown names are left out. */
export const databasesOf = (setting: Readonly<Record<string, unknown>> = {}) =>
  databaseNames.flatMap((name): [service: string, Database, name: string][] => {
    const database = databases.get(serviceOfDatabase(name));
    return database && Object.hasOwn(setting, name) ? [[serviceOfDatabase(name), database, name]] : [];
  });

/** Returns the argument of `--with` that gives this image. */
export const databaseArgumentOf = (image: string): string => image.replace(pgvectorPrefix, `${pgvector}:`);

/** What is known about the image of the service postgres before it is pulled, because Wherry has chosen its tag. */
export function addedPostgresOf(image: string) {
  const [major, distribution] = image.startsWith(pgvectorPrefix) ? image.slice(pgvectorPrefix.length).split("-") : [];
  return { command: ["postgres"], ...(major && { major: Number(major), distribution }) };
}

/** Recognizes a service of `--with` by its name and by the variables that its definition uses. */
export function isAddedDatabase(service: string, variables: readonly string[] = []): boolean {
  const database = databases.get(service);
  return database !== undefined && variables.includes(database.passwordVariable);
}

export interface EarlierDatabase {
  readonly image?: string | undefined;
  /** What PostgreSQL's image was built on, which its tag may not say. */
  readonly distribution?: string | undefined;
}

/**
 * `version` is empty if the owner has chosen none. The data then keeps its version, as PostgreSQL's does if only its
 * major version is named again.
 */
function tagOf(name: string, { defaultVersion }: Database, version: string, earlier: EarlierDatabase): string {
  const [earlierName = "", tag = ""] = databaseArgumentOf(earlier.image ?? "").split(":");
  const earlierTag = serviceOfDatabase(earlierName) === serviceOfDatabase(name) ? tag : "";
  const isSameMajor = serviceOfDatabase(name) === "postgres" && /^\d+/.exec(earlierTag)?.[0] === version;
  const chosen = (!isSameMajor && version) || earlierTag || defaultVersion;
  if (name !== pgvector) return chosen;
  // Its tags have no minor version, and one without a distribution is not built on the official image's default.
  const sources = [chosen, earlierTag, earlier.distribution, defaultVersion];
  return `${Number.parseInt(chosen, 10)}-${/bookworm|trixie|forky/.exec(sources.join())?.[0]}`;
}

/** `name` is the one in the setting. */
export function databaseService(name: string, database: Database, version: string, earlier: EarlierDatabase = {}) {
  const tag = tagOf(name, database, version, earlier);
  return {
    image: name === pgvector ? `${pgvectorPrefix}${tag}` : `${name}:${tag}`,
    restart: "unless-stopped",
    ...database.settings,
    volumes: [`${databaseVolume(name)}:${database.dataPath(tag)}`],
    healthcheck: { test: database.healthTest, ...addedHealthTiming },
    labels: { "wherry.io/backup-dump-command": database.dumpCommand },
  };
}

/**
 * Returns the image's name without its patch level, which never changes the data's format. A variant such as "-alpine"
 * stays, because it has another user.
 */
export const seriesOf = (image = ""): string => image.replace(/^(\w+:\d+\.\d+)\.\d+/, "$1");

/** Returns undefined unless `command` is that of the Redis above, in either form. */
export function redisCommandWith(command: readonly unknown[], { syncsEachWrite }: { syncsEachWrite: boolean }) {
  const [plain, synced] = [[], ["--appendfsync", "always"]].map((first) => ["redis-server", ...first, ...redisOptions]);
  if (![`${plain}`, `${synced}`].includes(`${command.slice(0, -1)}`)) return undefined;
  return [syncsEachWrite ? synced : plain, command.at(-1)].flat();
}
