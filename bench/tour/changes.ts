/** The commands that change an app. Their floor is Docker Compose with the same project. */
import { image } from "../whole_node/nodes.ts";
import { composeFile, deployFlags, pageOf, plainPage } from "./apps.ts";
import { type Attempt, command, expectOutput, type Operation, watchSeconds } from "./operation.ts";
import type { TourServer } from "./server.ts";

/** A command after which `page` comes from a new container, and starts with `word`. */
function change(script: string, page: string, word: string): Attempt {
  let before = "";
  return {
    prepare: async (server) => {
      before = await server.shell(`${page} || true`);
    },
    run: (server) => server.shell(script),
    check: (server) => server.until(`${page} | grep -vxF '${before.trim()}'`, new RegExp(`^${word}`)),
  };
}

/** A new container must stay ready for this long before the old one stops. */
const minReadySeconds = 3;
const up = "docker-compose up --detach";
const composeUp = { title: "`compose up`", waitSeconds: watchSeconds };
const shopPage = pageOf("shop");

/** Writes the same project with a Dockerfile for both tools. */
function writeSite(server: TourServer, text: string): void {
  const Dockerfile = `FROM ${image}\nCOPY index.html /www/\nCMD ["httpd", "-f", "-p", "8080", "-h", "/www"]\n`;
  for (const [directory, ports] of Object.entries({ site: [], "plain-site": ["8002:8080"] })) {
    const web = { build: ".", restart: "always", init: true, expose: ["8080"], ports };
    server.write(directory, { Dockerfile, "index.html": text, "compose.yaml": JSON.stringify({ services: { web } }) });
  }
}

export const changes: readonly Operation[] = [
  {
    name: "deploy-unchanged",
    title: "`deploy`, unchanged",
    isRepeatable: true,
    ...command("wherry deploy shop"),
    check: async (server) => expectOutput(await server.shell("wherry apps"), /^shop +healthy +1 /m),
    floor: { title: "`compose up`", ...command(`cd plain; ${up} 2>&1`, "Running") },
  },
  {
    name: "deploy-changed",
    title: "`deploy`, changed",
    ...change("wherry deploy shop -e WORD=second", shopPage, "second"),
    floor: { ...composeUp, ...change(`cd plain; WORD=second ${up}`, plainPage, "second") },
  },
  {
    name: "env-set",
    title: "`env APP NAME=VALUE`",
    ...change("wherry env shop WORD=third", shopPage, "third"),
    floor: { ...composeUp, ...change(`cd plain; WORD=third ${up}`, plainPage, "third") },
  },
  {
    name: "rollback",
    title: "`rollback APP`",
    needs: "deploy-changed",
    ...change("wherry rollback shop 1", shopPage, "first"),
    floor: { ...composeUp, ...change(`cd plain; ${up}`, plainPage, "first") },
  },
  {
    name: "restart",
    title: "`restart APP`",
    ...change("wherry restart shop", shopPage, ""),
    floor: {
      title: "`compose restart`",
      waitSeconds: minReadySeconds,
      ...change("cd plain; docker-compose restart", plainPage, ""),
    },
  },
  {
    name: "stop",
    title: "`stop APP`",
    ...command("wherry stop shop"),
    check: async (server) => expectOutput(await server.shell(`${shopPage} || echo down`), /^down/),
    floor: { title: "`compose stop`", ...command("cd plain; docker-compose stop 2>&1", "Stopped") },
  },
  {
    name: "start",
    title: "`start APP`",
    needs: "stop",
    ...change("wherry start shop", shopPage, ""),
    floor: { title: "`compose start`", ...change("cd plain; docker-compose start", plainPage, "") },
  },
  {
    name: "deploy-new",
    title: "`deploy`, a new app",
    prepare: async (server) => server.write("blog", { "compose.yaml": composeFile() }),
    run: (server) => server.shell(`wherry deploy blog ${deployFlags("blog")}`),
    check: (server) => server.until(pageOf("blog"), "first"),
    floor: {
      ...composeUp,
      prepare: async (server) => server.write("plain-blog", { "compose.yaml": composeFile({ ports: ["8001:8080"] }) }),
      run: (server) => server.shell(`cd plain-blog; ${up}`),
      check: (server) => server.until("curl -fsS http://192.0.2.10:8001/", "first"),
    },
  },
  {
    name: "deploy-built",
    title: "`deploy`, with a build",
    async prepare(server) {
      writeSite(server, "old page");
      await Promise.all([
        server.shell(`wherry deploy site ${deployFlags("site")}`),
        server.shell(`cd plain-site; ${up} --build`),
      ]);
      writeSite(server, "new page");
    },
    run: (server) => server.shell("wherry deploy site"),
    check: (server) => server.until(pageOf("site"), "new page"),
    floor: {
      title: "`compose up --build`",
      waitSeconds: watchSeconds,
      run: (server) => server.shell(`cd plain-site; ${up} --build`),
      check: (server) => server.until("curl -fsS http://192.0.2.10:8002/", "new page"),
    },
  },
];
