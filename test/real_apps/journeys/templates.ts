/** Deploys the other built-in templates from the command line, and logs in with what it prints. */
import assert from "node:assert/strict";
import type { FreshServer } from "./fresh_server.ts";
import type { Journey } from "./journey.ts";

const domainOf = (template: string) => `${template}.example.com`;

/** Deploys twice, because the second time must change nothing. */
async function deploy(server: FreshServer, template: string) {
  const command = `wherry deploy --template ${template} --host ${domainOf(template)} --tls internal`;
  const loginIn = (output: string) => /^User: (.*)\nPassword: (.*)$/m.exec(output)?.slice(1) ?? [];
  const [user = "", password = ""] = loginIn(await server.run(command));
  const again = await server.run(command);
  assert.match(again, /is up to date/);
  assert.deepEqual(loginIn(again), [user, password]);
  return { user, password };
}

export const templatesJourney: Journey = {
  name: "templates",
  domain: domainOf("gitea"),
  images: {
    "gitea/gitea:latest": "gitea:1.25.5",
    "postgres:15": "postgres:15",
    "nodered/node-red:latest": "node-red:4.1",
  },
  steps: {
    async Gitea(server) {
      const { visitor } = server;
      const { user, password } = await deploy(server, "gitea");
      await server.checkHttps();
      assert.match(await visitor.read("/user/sign_up"), /Registration is disabled/);
      assert.equal((await visitor.request("/api/v1/admin/users")).status, 401);
      await visitor.read("/api/v1/admin/users", ["--user", `${user}:${password}`]);
      assert.match(await visitor.submit("/user/login", { user_name: user, password }), /Site Administration/);
      await server.run("wherry backup now --to /mnt/backups");
      await server.run(`wherry restore /mnt/backups -n gitea --dump db | grep -c ${user}`);
    },

    async "Node-RED"(server) {
      const visitor = server.visitorOf(domainOf("node-red"));
      const { user: username, password } = await deploy(server, "node-red");
      assert.equal((await visitor.request("/flows")).status, 401);
      const grant = { client_id: "node-red-admin", grant_type: "password", scope: "*", username, password };
      const { access_token: token } = JSON.parse(await visitor.submit("/auth/token", grant));
      await visitor.postJson("/flow", { label: "First", nodes: [] }, ["--header", `authorization: Bearer ${token}`]);
    },
  },
};
