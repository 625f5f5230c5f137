/** What imports and deploys need to know about PostgreSQL's extensions. */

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
