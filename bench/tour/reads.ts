/** The daily commands that change nothing, and one call of a coding agent. */
import { Client } from "@modelcontextprotocol/client";
import { StdioClientTransport } from "@modelcontextprotocol/client/stdio";
import { type Attempt, command, expectOutput, type Floor, type Operation } from "./operation.ts";
import type { TourServer } from "./server.ts";

const oneRequest: Floor = {
  title: "One API request",
  ...command("wherry get --raw /api/v1/namespaces/shop", '"Active"'),
};

/** The floor of the commands that report every app's health, because they ask each app first. */
const everyDomain: Floor = {
  title: "One API request, and one to each domain",
  run(server) {
    const copies = Array.from({ length: server.sizes.apps - 2 }, (_, index) => `app${index + 1}`);
    const urls = ["shop", "ledger", ...copies].map((app) => `https://${app}.home.arpa/`).join(" ");
    return server.shell(`wherry get --raw /api/v1/namespaces/shop
      curl -sSk --parallel --parallel-immediate --connect-to ::192.0.2.10: ${urls}`);
  },
  check: async (_, output) => expectOutput(output, /"Active".*first/s),
};

const read = (name: string, title: string, attempt: Attempt, floor = oneRequest): Operation => ({
  ...attempt,
  name,
  title,
  floor,
  isRepeatable: true,
});

/** A command that prints the log's last line. */
const logCommand = (script: string): Attempt => ({
  ...command(script),
  check: async ({ sizes }, output) => expectOutput(output, `GET /basket/${sizes.logLines} 200`),
});

async function callStatusTool({ host, environment }: TourServer): Promise<string> {
  const args = [`--net=/var/run/netns/${host.name}`, "wherry", "mcp"];
  const client = new Client({ name: "tour", version: "1" });
  try {
    await client.connect(new StdioClientTransport({ command: "nsenter", args, env: environment, stderr: "ignore" }));
    return JSON.stringify(await client.callTool({ name: "status", arguments: { app: "shop" } }));
  } finally {
    await client.close();
  }
}

const status: Attempt = {
  ...command("wherry status"),
  check: async ({ sizes }, output) => expectOutput(output, `${sizes.apps} healthy`),
};

export const reads: readonly Operation[] = [
  read("status", "`status`", status, everyDomain),
  read("status-app", "`status APP`", command("wherry status shop", "healthy")),
  read("apps", "`apps`", command("wherry apps", /^shop +healthy/m), everyDomain),
  // It exits with 1 if it has a finding, as it may on any host.
  read("doctor", "`doctor`", command("wherry doctor || [ $? = 1 ]", "Checked the cluster and this host"), everyDomain),
  read("why", "`why APP`", command("wherry why shop", "shop: healthy")),
  read("releases", "`releases APP`", command("wherry releases shop", /^1 +deployed/m)),
  read("env", "`env APP`", command("wherry env ledger", "PASSWORD")),
  read("logs", "`logs APP`", logCommand("wherry logs shop"), {
    title: "`compose logs`",
    ...logCommand("cd plain; docker-compose logs"),
  }),
  read("logs-grep", "`logs APP --grep`", command("wherry logs shop --grep '/1 200'", "GET /basket/1 200"), {
    title: "`compose logs` and `grep`",
    ...command("cd plain; docker-compose logs | grep '/1 200'", "GET /basket/1 200"),
  }),
  read("exec", "`exec APP`", command("wherry exec shop -- cat /www/index.html", "first"), {
    title: "`compose exec`",
    ...command("cd plain; docker-compose exec -T web cat /www/index.html", "first"),
  }),
  read("mcp", "`mcp`: start, and call `status`", {
    run: callStatusTool,
    check: async (_, output) => expectOutput(output, /healthy.*"isError":false/),
  }),
];
