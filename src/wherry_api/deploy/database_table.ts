/** The one table of the databases and other stores that Wherry knows. See "Descriptions" in apps/DESIGN.md. */

export const engines = ["postgres", "mariadb", "mysql", "redis"] as const;
export type Engine = (typeof engines)[number];

interface Store {
  /** The default port. Clients often connect by hostname, without naming it. */
  readonly port: number;
  /** Finds it anywhere in an image's name. A client such as postgres-exporter also matches. */
  readonly hint: RegExp;
  /** The names of its servers' images, in any registry. Two of them must never share their data. */
  readonly images?: readonly string[];
  readonly isSql?: true;
  /** True if it may not open the data of another major version. */
  readonly hasVersionedData?: true;
  /** Set if Wherry can run its programs. `images` are those that are known by their name alone to have them. */
  readonly engine?: { readonly name: Engine; readonly images: readonly string[]; readonly servers: readonly string[] };
}

const sql = { isSql: true, hasVersionedData: true } as const;

const stores: readonly Store[] = [
  {
    ...sql,
    port: 5432,
    hint: /postgres|postgis|pgvector|timescale/,
    images: ["postgres", "postgresql", "postgis", "pgvector", "timescaledb", "timescaledb-ha"],
    engine: { name: "postgres", images: ["postgres"], servers: ["postgres"] },
  },
  {
    ...sql,
    port: 3306,
    hint: /mariadb/,
    images: ["mariadb"],
    engine: { name: "mariadb", images: ["mariadb"], servers: ["mariadbd", "mysqld"] },
  },
  {
    ...sql,
    port: 3306,
    hint: /mysql|percona/,
    images: ["mysql", "mysql-server", "percona", "percona-server"],
    engine: { name: "mysql", images: ["mysql"], servers: ["mysqld"] },
  },
  {
    port: 6379,
    hint: /redis|valkey|keydb/,
    images: ["redis", "valkey"],
    engine: { name: "redis", images: ["redis", "valkey"], servers: ["redis-server", "valkey-server"] },
  },
  { port: 27017, hint: /mongo/, images: ["mongo", "mongodb"], hasVersionedData: true },
  { port: 5672, hint: /rabbitmq/ },
  { port: 11211, hint: /memcached/ },
  { port: 9200, hint: /elasticsearch|opensearch/, images: ["elasticsearch"], hasVersionedData: true },
  { port: 4222, hint: /\bnats\b/ },
];

/** Takes any value, because the planner reads manifests before the API server has validated them. */
function nameAndTagOf(image: unknown): { readonly name: string; readonly tag: string | undefined } {
  const [name = "", tag] = typeof image === "string" ? image.replace(/^[^@]*\/|@.*/g, "").split(":") : [];
  return { name, tag };
}

export const serverProgramsOf = (engine: Engine): readonly string[] =>
  stores.find((one) => one.engine?.name === engine)?.engine?.servers ?? [];

/**
 * What an image's name says. Rules read a service's description instead, unless they only have a file, or shape its
 * objects, which must not depend on whether the image has been inspected.
 */
export function lookUpImage(image: unknown) {
  const { name, tag = "" } = nameAndTagOf(image);
  const store = stores.find(({ images }) => images?.includes(name));
  return {
    name,
    engine: store?.engine?.images.includes(name) ? store.engine.name : undefined,
    /** The engine that it contains, perhaps with other scripts and variables than the official image has. */
    family: store?.engine?.name,
    isDatabase: store !== undefined,
    isSql: store?.isSql === true,
    /** If two tags of a database differ in this, the data may not fit both. It need not be a major version. */
    series: store?.hasVersionedData && ((/pg(\d+)/.exec(tag) ?? /(\d+)/.exec(tag))?.[1] ?? "latest"),
    likelyPorts: [...new Set(stores.flatMap(({ hint, port }) => (hint.test(name) ? port : [])))],
  };
}

/** Docker Hub's `postgres`, also from a mirror. The tags of other images have versions of their own. */
const officialPostgres = /^((localhost|[^/]+[.:][^/]+)\/)?((.+\/)?library\/)?postgres($|@|:[^/]*$)/;

export const isOfficialPostgres = (image: string): boolean => officialPostgres.test(image);

/** The distribution "debian" stands for any of its releases. */
export function postgresOfTag(image: string): { major?: number | undefined; distribution?: string | undefined } {
  const { tag } = nameAndTagOf(image);
  if (!tag || !isOfficialPostgres(image)) return {};
  const distribution = /alpine|buster|bullseye|bookworm|trixie|forky/.exec(tag)?.[0] ?? "debian";
  return { major: Number.parseInt(tag, 10) || undefined, distribution };
}
