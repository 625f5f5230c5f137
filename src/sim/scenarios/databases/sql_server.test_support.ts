/** Plays the programs that Wherry runs in a database's container. */
import { nativeHash } from "../../../data/databases/password_hashes.ts";
import type { SimCluster } from "../../workloads/deploys/sim_cluster.ts";

/** Prints the lines that `program` returns for its input. Undefined makes it fail. */
function streamOf(program: (input: string[]) => readonly string[] | undefined, isHanging = false) {
  const inputEnded = Promise.withResolvers<void>();
  const closed = Promise.withResolvers<void>();
  let input = "";
  const result = (isHanging ? closed : inputEnded).promise.then(() => program(input.split("\n")));
  async function* output() {
    yield { stream: "stdout" as const, bytes: Buffer.from(`${((await result) ?? []).join("\n")}\n`) };
  }
  return {
    output: output(),
    exitCode: result.then((lines) => (lines === undefined ? 1 : 0)),
    writeStdin: async (bytes: Uint8Array) => {
      input += Buffer.from(bytes).toString();
    },
    endStdin: () => inputEnded.resolve(),
    resize: async () => undefined,
    close: () => closed.resolve(),
  };
}

function withoutInput(stream: ReturnType<typeof streamOf>) {
  stream.endStdin();
  return stream;
}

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
        if (script.includes("pg_attribute")) return withoutInput(streamOf(() => this.#catalog(), this.isHanging));
        return script.includes("echo accepted") ? streamOf(() => [this.login]) : undefined;
      },
    };
  }

  #catalog(): string[] {
    const column = { database: "app", table: "orders", type: "text", isRequired: false };
    return [...this.columns.map((name) => JSON.stringify({ ...column, name })), "account app"];
  }
}

/** A MariaDB whose accounts, root and app, have one password. */
export class Accounts {
  #hash = "";
  /** Everything that was in an argument list or in a statement. */
  readonly visible: string[] = [];

  constructor({ node: { docker } }: SimCluster, password: string) {
    this.restore(password);
    docker.addRegistryImage("mariadb:11");
    docker.postgres = {
      exec: ({ env }, command) => {
        const script = command.join(" ");
        const own = env.find(({ name }) => name === "MARIADB_PASSWORD")?.value ?? "";
        this.visible.push(script);
        if (script.includes("echo accepted"))
          return streamOf(([, word = ""]) => [this.accepts(word) ? "accepted" : "refused"]);
        if (script.includes("read -r password")) return streamOf((input) => this.#run(input));
        return script.includes("' root ") ? withoutInput(streamOf(() => ["root", own, "app", own])) : undefined;
      },
    };
  }

  accepts(password: string): boolean {
    return this.#hash === nativeHash(password);
  }

  restore(password: string): void {
    this.#hash = nativeHash(password);
  }

  #run([, password = "", ...lines]: readonly string[]): string[] | undefined {
    if (!this.accepts(password)) return undefined;
    const sql = lines.join("\n");
    this.visible.push(sql);
    this.#hash = /SET PASSWORD FOR 'app'.* = '(.*)'/.exec(sql)?.[1] ?? this.#hash;
    return ["root", "app"].map((user) => JSON.stringify({ user, host: "%", hash: this.#hash }));
  }
}
