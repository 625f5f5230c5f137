/** What imports and deploys need to know about PostgreSQL's extensions. */
import type { InstalledExtension } from "./database_api.ts";

/** The extensions that come with PostgreSQL itself, and so are in the official image. */
export const bundledExtensions = `adminpack amcheck autoinc bloom btree_gin btree_gist citext cube dblink dict_int
  dict_xsyn earthdistance file_fdw fuzzystrmatch hstore insert_username intagg intarray isn lo ltree moddatetime
  old_snapshot pageinspect pg_buffercache pg_freespacemap pg_logicalinspect pg_prewarm pg_stat_statements pg_surgery
  pg_trgm pg_visibility pg_walinspect pgcrypto pgrowlocks pgstattuple postgres_fdw refint seg sslinfo tablefunc tcn
  tsm_system_rows tsm_system_time unaccent uuid-ossp xml2`.split(/\s+/);

export const extensionsText = (installed: readonly InstalledExtension[]): string =>
  [...Map.groupBy(installed, ({ name }) => name)]
    .map(([name, uses]) => `the extension ${name} (installed in ${uses.map(({ database }) => database).join(", ")})`)
    .join(" and ");

/** A dump with it can be loaded only between two calls of its own, and only into the same version of it. */
export const timescale = "timescaledb";

export const timescaleByHand =
  'run "SELECT timescaledb_pre_restore();" in wherry db shell, pipe the dump to that shell, and run "SELECT timescaledb_post_restore();"';

export const timescaleImportProblem = (place: string): string =>
  `${place} has TimescaleDB, whose data an import cannot load safely. To load it by hand, into an empty database with the same version of TimescaleDB, ${timescaleByHand}`;

export const lackedExtensionAdvice = (extension: string): string =>
  extension === "vector"
    ? "Deploy with --with pgvector, or use the image pgvector/pgvector in a Compose file"
    : "Use an image that has it, in a Compose file";
