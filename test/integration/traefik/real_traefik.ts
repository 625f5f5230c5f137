/** Runs Traefik itself, with the file provider's equivalent of Middleware and IngressRoute objects. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { send } from "../../../src/proxy/dataplane/http/routing/ingress_fixture.test_support.ts";

/** To install it: micromamba create -p DIRECTORY -c conda-forge traefik, and add DIRECTORY/bin to the PATH. */
export const traefikBinary = Bun.which("traefik");

export interface TraefikConfiguration {
  readonly routers: Readonly<Record<string, object>>;
  readonly middlewares: Readonly<Record<string, object>>;
  /** The backends' ports on 127.0.0.1, by the name of their service. */
  readonly ports: Readonly<Record<string, number>>;
}

async function freePort(): Promise<number> {
  const server = net.createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as net.AddressInfo;
  await once(server.close(), "close");
  return port;
}

/** Calls `use` with the port of Traefik's entry point "web", once the configuration applies. */
export async function withTraefik<T>(
  { routers, middlewares, ports }: TraefikConfiguration,
  use: (port: number) => Promise<T>,
): Promise<T> {
  const directory = mkdtempSync(join(tmpdir(), "wherry-traefik-"));
  const services = Object.entries(ports).map(([name, port]) => [
    name,
    { loadBalancer: { servers: [{ url: `http://127.0.0.1:${port}` }] } },
  ]);
  const ready = { rule: "Host(`ready.test`)", service: "noop@internal" };
  const http = { routers: { ...routers, ready }, middlewares, services: Object.fromEntries(services) };
  const file = join(directory, "dynamic.yaml");
  writeFileSync(file, JSON.stringify({ http }));
  const port = await freePort();
  const traefik = spawn(traefikBinary ?? "traefik", [
    ...["--global.checknewversion=false", "--global.sendanonymoususage=false"],
    ...[`--entrypoints.web.address=127.0.0.1:${port}`, `--providers.file.filename=${file}`],
    "--providers.providersthrottleduration=10ms",
  ]);
  let log = "";
  for (const stream of [traefik.stdout, traefik.stderr])
    stream.on("data", (chunk) => {
      log += chunk;
    });
  const exited = once(traefik, "close");
  try {
    const deadlineMs = Date.now() + 60_000;
    const status = () => send({ host: "127.0.0.1", port }, { target: "/", host: "ready.test" }).catch(() => undefined);
    while ((await status())?.status !== 418) {
      if (traefik.exitCode !== null || Date.now() > deadlineMs) throw new Error(`Traefik did not start: ${log}`);
      await Bun.sleep(50);
    }
    return await use(port);
  } finally {
    traefik.kill("SIGKILL");
    await exited;
    rmSync(directory, { recursive: true });
  }
}
