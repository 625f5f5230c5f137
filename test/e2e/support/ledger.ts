/**
 * A PostgreSQL StatefulSet with a client that commits ten rows a second, and appends each acknowledged row to a file.
 * The client is in the database's pod, so a network partition does not stop it. All test hosts share the file, so it
 * shows the order in which all pods wrote.
 */
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { eventually } from "./command.ts";
import type { DockerInNamespace } from "./docker_in_namespace.ts";
import { slowMs, wherry } from "./volume_cluster.ts";

export interface Commit {
  readonly id: string;
  readonly node: string;
  readonly podUid: string;
  readonly atMs: number;
}

export const failoverClass = {
  apiVersion: "storage.k8s.io/v1",
  kind: "StorageClass",
  metadata: { name: "failover" },
  provisioner: "replicated.wherry.io",
  volumeBindingMode: "WaitForFirstConsumer",
  parameters: { failoverAfter: "30s" },
};

const fromField = (name: string, fieldPath: string) => ({ name, valueFrom: { fieldRef: { fieldPath } } });

/** A container that can run PostgreSQL's clients. The shell is process 1, so it needs a trap to exit at SIGTERM. */
export function clientContainer(name: string, script: string, host = "127.0.0.1") {
  const variables = { PGHOST: host, PGUSER: "shop", PGPASSWORD: "secret", PGDATABASE: "postgres" };
  return {
    name,
    image: "postgres:test",
    command: ["sh", "-c", `trap exit TERM; (${script}) & wait`],
    env: [
      ...Object.entries(variables).map(([name, value]) => ({ name, value })),
      fromField("NODE", "spec.nodeName"),
      fromField("POD_UID", "metadata.uid"),
    ],
  };
}

export const claimSpec = (storageClassName: string) => ({
  storageClassName,
  accessModes: ["ReadWriteOnce"],
  resources: { requests: { storage: "5Gi" } },
});

export const postgresVariables = { PGDATA: "/data/postgres", POSTGRES_USER: "shop", POSTGRES_PASSWORD: "secret" };

/** The pod is NAME-0, and its claim is data-NAME-0. With `hasLogVolume`, the WAL is on the claim wal-NAME-0. */
export function database(
  name: string,
  storageClass: string,
  clients: readonly object[],
  volumes: object[] = [],
  hasLogVolume = false,
) {
  const variables = { ...postgresVariables, ...(hasLogVolume && { POSTGRES_INITDB_WALDIR: "/wal/log" }) };
  const claims = hasLogVolume ? ["data", "wal"] : ["data"];
  const postgres = {
    name: "postgres",
    image: "postgres:test",
    env: Object.entries(variables).map(([name, value]) => ({ name, value })),
    volumeMounts: claims.map((name) => ({ name, mountPath: `/${name}` })),
  };
  const securityContext = { runAsUser: 999, runAsGroup: 999 };
  return {
    apiVersion: "apps/v1",
    kind: "StatefulSet",
    metadata: { name, namespace: "shop" },
    spec: {
      serviceName: name,
      selector: { matchLabels: { app: name } },
      template: {
        metadata: { labels: { app: name } },
        spec: { securityContext, containers: [postgres, ...clients], volumes },
      },
      volumeClaimTemplates: claims.map((name) => ({ metadata: { name }, spec: claimSpec(storageClass) })),
    },
  };
}

const writeLedger = String.raw`while true; do psql -qAt >>/ledger/commits <<SQL
create table if not exists ledger (id uuid primary key default gen_random_uuid());
insert into ledger default values
  returning id, '$NODE', '$POD_UID', floor(extract(epoch from clock_timestamp()) * 1000) \watch 0.1
SQL
sleep 0.2; done`;

export class Ledger {
  readonly #directory = mkdtempSync(join(tmpdir(), "wherry-ledger-"));
  readonly #file = join(this.#directory, "commits");

  constructor() {
    writeFileSync(this.#file, "");
    chmodSync(this.#file, 0o666);
    chmodSync(this.#directory, 0o755);
  }

  /** The StatefulSet `db`. Its container `client` can run other commands too. */
  database(otherClients: readonly object[] = [], { hasLogVolume = false } = {}) {
    const client = {
      ...clientContainer("client", writeLedger),
      volumeMounts: [{ name: "ledger", mountPath: "/ledger" }],
    };
    const volume = { name: "ledger", hostPath: { path: this.#directory } };
    return database("db", failoverClass.metadata.name, [client, ...otherClients], [volume], hasLogVolume);
  }

  commits(): Commit[] {
    const lines = readFileSync(this.#file, "utf8").matchAll(/^([0-9a-f-]{36})\|(.+)\|(.+)\|(\d+)\n/gm);
    return [...lines].map(([, id = "", node = "", podUid = "", atMs]) => ({ id, node, podUid, atMs: Number(atMs) }));
  }

  /** Runs `event`, and waits for a pod that has not written before. `last` is the commit before that pod's first. */
  async nextWriter(event: () => Promise<unknown>): Promise<{ last: Commit | undefined; first: Commit }> {
    const known = new Set(this.commits().map(({ podUid }) => podUid));
    await event();
    const find = () => {
      const commits = this.commits();
      const at = commits.findIndex(({ podUid }) => !known.has(podUid));
      const first = commits[at];
      return first && { last: commits[at - 1], first };
    };
    return eventually("a commit by a new pod", find, slowMs);
  }

  /** The acknowledged commits that the database does not have. */
  async missing(host: DockerInNamespace): Promise<Commit[]> {
    const acknowledged = this.commits();
    const stored = new Set((await inDatabase(host, "psql", "-Atc", "select id from ledger")).split("\n"));
    return acknowledged.filter(({ id }) => !stored.has(id));
  }

  remove(): void {
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

export function inDatabase(host: DockerInNamespace, ...command: string[]): Promise<string> {
  return wherry(host, ["exec", "-n", "shop", "db-0", "-c", "client", "--", ...command]);
}
