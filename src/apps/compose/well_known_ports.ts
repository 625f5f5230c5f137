/**
 * The default ports of well-known images. Clients often connect to these services by hostname, without naming the port.
 */
const wellKnownPorts: readonly (readonly [RegExp, readonly number[]])[] = [
  [/postgres|postgis|pgvector|timescale/, [5432]],
  [/mysql|mariadb|percona/, [3306]],
  [/redis|valkey|keydb/, [6379]],
  [/mongo/, [27017]],
  [/rabbitmq/, [5672]],
  [/memcached/, [11211]],
  [/elasticsearch|opensearch/, [9200]],
  [/\bnats\b/, [4222]],
];

/**
 * Guesses ports from the image's name. The guess can be wrong, because a client such as postgres-exporter also matches.
 */
export function portsGuessedFrom(image = ""): number[] {
  const name = image.replace(/^.*\//, "").replace(/[:@].*$/, "");
  return wellKnownPorts.flatMap(([pattern, ports]) => (pattern.test(name) ? ports : []));
}
