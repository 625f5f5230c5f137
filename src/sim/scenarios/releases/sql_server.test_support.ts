/** Plays the programs that Wherry runs in a database's container. */
import type { SimCluster } from "../../workloads/deploys/sim_cluster.ts";

export class SqlServer {
  /** The columns of the table "orders". */
  columns = ["id", "item"];
  /** The answer to a login with a new password. */
  login = "refused";
  isHanging = false;

  constructor({ node: { docker } }: SimCluster) {
    docker.addRegistryImage("postgres:17");
    docker.postgres = {
      exec: (_container, command) => {
        const script = command.join(" ");
        if (script.includes("pg_attribute")) return this.#answer([...this.#catalog(), "account app"]);
        return script.includes("echo accepted") ? this.#answer([this.login]) : undefined;
      },
    };
  }

  #catalog(): string[] {
    const column = { database: "app", table: "orders", type: "text", isRequired: false };
    return this.columns.map((name) => JSON.stringify({ ...column, name }));
  }

  #answer(lines: readonly string[]) {
    const closed = Promise.withResolvers<void>();
    const ended = this.isHanging ? closed.promise : Promise.resolve();
    async function* output() {
      await ended;
      yield { stream: "stdout" as const, bytes: Buffer.from(`${lines.join("\n")}\n`) };
    }
    return {
      output: output(),
      exitCode: ended.then(() => 0),
      writeStdin: async () => undefined,
      endStdin: () => undefined,
      resize: async () => undefined,
      close: () => closed.resolve(),
    };
  }
}
