/** The daily commands that change nothing, and one call of a coding agent. */
import { Client } from "@modelcontextprotocol/client";
import { StdioClientTransport } from "@modelcontextprotocol/client/stdio";
import { type Attempt, command, expectOutput, type Floor, type Operation } from "./operation.ts";
import type { TourServer } from "./server.ts";

const oneRequest: Floor = {
  title: "One API request",
  ...command("wherry get --raw /api/v1/namespaces/shop", '"Active"'),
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

export const reads: readonly Operation[] = [
  read("status", "`status`", {
    ...command("wherry status"),
    check: async ({ sizes }, output) => expectOutput(output, `${sizes.apps} healthy`),
  }),
  read("status-app", "`status APP`", command("wherry status shop", "healthy")),
  read("apps", "`apps`", command("wherry apps", /^shop +healthy/m)),
  // It exits with 1 if it has a finding, as it may on any host.
  read("doctor", "`doctor`", command("wherry doctor || [ $? = 1 ]", "Checked the cluster and this host")),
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
