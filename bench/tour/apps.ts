/**
 * The apps on the tour's server: `shop`, which most commands act on, `ledger` with PostgreSQL, and copies of `shop` up
 * to the wanted number. Docker Compose runs one more copy, `plain`, on the same Docker.
 */
import { loadImages } from "../../test/real_apps/load_images.ts";
import { image } from "../whole_node/nodes.ts";
import type { Sizes, TourServer } from "./server.ts";

/** The stand-in of test/real_apps/images, by the name that `--with postgres` uses. */
export const postgresImage = "postgres:17-trixie";
export const deployFlags = (app: string): string => `--host web=${app}.home.arpa --tls internal`;
export const pageOf = (app: string): string =>
  `curl -fsSk --resolve ${app}.home.arpa:443:192.0.2.10 https://${app}.home.arpa/`;
export const plainPage = "curl -fsS http://192.0.2.10:8000/";

/** A row takes about 500 bytes. */
export const rowCount = ({ megabytes }: Sizes): number => megabytes * 2000;
export const query = (app: string, sql: string): string => `wherry db shell ${app} -- -Atc "${sql}"`;

/** The page has the variable WORD, and an ID that is new after each start. */
export function composeFile(web: object = {}): string {
  const serve = "echo $$WORD $$(cat /proc/sys/kernel/random/uuid) >/www/index.html; exec httpd -f -p 8080 -h /www";
  const common = { image, restart: "always", init: true };
  return JSON.stringify({
    services: {
      web: {
        ...common,
        command: ["sh", "-c", serve],
        expose: ["8080"],
        tmpfs: ["/www"],
        // biome-ignore lint/suspicious/noTemplateCurlyInString: Compose interpolates it.
        environment: { WORD: "${WORD:-first}" },
        ...web,
      },
      worker: { ...common, command: ["sh", "-c", "date >/data/started; exec sleep 90000"], volumes: ["data:/data"] },
    },
    volumes: { data: {} },
  });
}

async function deployLedger(server: TourServer): Promise<void> {
  await loadImages(server.host, { [postgresImage]: "postgres:17" });
  // As the first process, httpd would ignore SIGTERM, and each stop would take 10 s.
  const serve = "trap exit TERM; httpd -f -p 8080 & wait";
  await server.shell(`wherry deploy --name ledger --image ${image} --start-command '${serve}' --port 8080 \
    --with postgres ${deployFlags("ledger")}`);
  const hashes = [1, 2, 3, 4].map((part) => `sha512(int8send(id * 4::int8 + ${part}))`).join(" || ");
  const rows = `select id, encode(${hashes}, 'hex')::varchar(490) as body from generate_series(1, ${rowCount(server.sizes)}) id`;
  const statements = [`create table orders as ${rows}`, "alter table orders add primary key (id)", "vacuum freeze"];
  for (const statement of [...statements, "checkpoint"]) await server.shell(query("ledger", statement));
}

async function deployCopies(server: TourServer): Promise<void> {
  const deploysAtOnce = 8;
  const queue = ["shop", ...Array.from({ length: server.sizes.apps - 2 }, (_, index) => `app${index + 1}`)];
  const deployAll = async () => {
    for (let app = queue.shift(); app !== undefined; app = queue.shift()) {
      server.write(app, { "compose.yaml": composeFile() });
      await server.shell(`wherry deploy ${app} ${deployFlags(app)} --timeout 20m`);
    }
  };
  await Promise.all(Array.from({ length: deploysAtOnce }, deployAll));
}

export async function deployApps(server: TourServer): Promise<void> {
  await server.shell('mkdir -p .docker/cli-plugins; ln -s "$(command -v docker-buildx)" .docker/cli-plugins/');
  server.write("plain", { "compose.yaml": composeFile({ ports: ["8000:8080"] }) });
  await Promise.all([deployLedger(server), deployCopies(server)]);
  await server.shell("cd plain; docker-compose up --detach");
  const printLog = `sh -c 'seq ${server.sizes.logLines} | sed "s,.*,GET /basket/& 200," >/proc/1/fd/1'`;
  await server.shell(`docker exec ${await server.containerOf("shop", "web")} ${printLog}`);
  await server.shell(`docker exec plain-web-1 ${printLog}`);
  await server.sync();
}
