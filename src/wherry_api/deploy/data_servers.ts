/** Recognizes the ports of databases, caches and search engines. Message brokers are none of these. Pure. */
import { lookUpImage } from "./database_table.ts";
import type { ContainerView } from "./service_description.ts";

/** The names of their images, in any registry, besides those in the table of databases. */
// biome-ignore format: one row for each family
const images = new Set([
  "pgbouncer", "pgpool", "pgvecto-rs", "paradedb", "citus", "cockroach", "yugabyte", "tidb", "proxysql", "firebird",
  "mariadb-galera", "percona-xtradb-cluster", "azure-sql-edge", "oracle-xe", "oracle-free", "libsql-server", "rqlite",
  "mongodb-community-server", "mongodb-enterprise-server", "mongodb-atlas-local", "percona-server-mongodb", "ferretdb",
  "couchdb", "couchbase", "rethinkdb", "arangodb", "surrealdb", "ravendb", "neo4j", "memgraph", "dynamodb-local",
  "cassandra", "scylla", "clickhouse", "clickhouse-server", "influxdb", "questdb", "victoria-metrics", "etcd",
  "redis-stack", "redismod", "redis-stack-server", "redis-cluster", "redis-sentinel", "valkey-bundle", "keydb",
  "dragonfly", "garnet", "kvrocks", "memcached",
  "opensearch", "elasticsearch-oss", "meilisearch", "typesense", "solr", "manticore", "zincsearch", "quickwit",
  "qdrant", "weaviate", "milvus", "chroma",
]);

/** The programs of their servers, for an image of the owner's. */
const serverProgram =
  /(^|\/)(postgres|mysqld|mariadbd|mongod|mongos|(redis|valkey|keydb)-server|memcached|meilisearch|typesense-server)$/;

/** Their default ports, except those that web apps use too, such as 8086 and 8123. */
// biome-ignore format: one row for each family
const defaultPorts = new Set([
  5432, 6432, 3306, 33060, 1433, 1521, 26257,
  27017, 5984, 7687, 9042, 28015,
  6379, 26379, 11211,
  9200, 9300, 7700, 8108, 8983, 6333,
]);

/** File servers that listen on Elasticsearch's port. */
const lookalikes = /^(ocis|opencloud)(-rolling)?$/;

/**
 * Whether a container's port belongs to a database, a cache or a search engine. Every port of such a server does.
 * `hasEngine` is what the service's description says, which includes the facts of its image.
 */
export function isDataPort(container: ContainerView, port: number, hasEngine = false): boolean {
  const { name, isDatabase } = lookUpImage(container.image);
  const [program] = [container.command ?? [], container.args ?? []].flat();
  if (hasEngine || isDatabase || images.has(name) || serverProgram.test(String(program))) return true;
  return defaultPorts.has(port) && !lookalikes.test(name);
}
