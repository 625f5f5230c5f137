import { Command } from "@commander-js/extra-typings";
import { z } from "zod";
import { ConnectionFailed } from "../../../client/rest/errors.ts";
import { codeOfLink, parseCode } from "../../../cluster/access/codes.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { loginPath } from "../../../wherry_api/access/routes.ts";
import { abilityText, Summary } from "../../access/account_text.ts";
import type { Cli } from "../../cli.ts";
import { findApi } from "../../client/find_api.ts";
import { httpConnection } from "../../client/http_connection.ts";
import { withVersionCheck } from "../../client/server_version.ts";
import { saveServerAddresses } from "../../client/session.ts";
import { UsageError } from "../../errors.ts";
import { readUserKubeconfig } from "../../kubeconfig/connect.ts";
import { saveKubeconfig } from "../../kubeconfig/edit.ts";
import { directoryOf } from "../../path.ts";

const Login = z.object({ token: z.string(), account: Summary });

export function define(cli: Cli) {
  return new Command()
    .description("Sign this computer in with an invitation's link, which then stops working")
    .argument("<link>", "The link from wherry invite")
    .addHelpText(
      "after",
      "\nThe login is saved in your kubeconfig.\n\nExample:\n  wherry login 'https://console.example.com/console/#invite=...'",
    )
    .action(async (link) => {
      const { env } = cli;
      const code = codeOfLink(link.trim()) ?? "";
      const location = parseCode(code)?.location;
      if (location === undefined)
        throw new UsageError('this is not a complete link from "wherry invite". Copy all of it, and put it in quotes');
      const { path, content: file } = await readUserKubeconfig(cli);
      const access = await findApi(env, cli.flags, location);
      // A file that cannot be written must not use the link up.
      await env.disk.makeDirectory(directoryOf(path));
      await saveKubeconfig(cli, { path, file }, {});

      const userAgent = `wherry/${env.version}`;
      const warn = (text: string) => void cli.warn(`Warning: ${text}`);
      const httpClient = env.isClient ? withVersionCheck(env, access.server, warn) : env.httpClient;
      const api = httpConnection({ ...env, httpClient, access, userAgent, requestTimeoutMs: 30_000, warn: () => {} });
      // The response to a login has no version, so the check needs a request of its own. The login reports any failure.
      if (env.isClient) await api.json({ method: "GET", path: "/version" }).catch(() => undefined);
      const body = { code, retryId: env.random.bytes(16).toHex(), device: await env.hostName?.() };
      const redeem = () => api.json({ method: "POST", path: loginPath, body });
      const response = await redeem()
        .catch((error: unknown) => (error instanceof ConnectionFailed ? redeem() : Promise.reject(error)))
        .catch((error: unknown) => Promise.reject(error instanceof StatusError ? new Error(error.message) : error));
      const { token, account } = Login.parse(response);

      const name = `${account.name}@${new URL(access.server).host.replace(/:6443$/, "")}`;
      const others = <T extends { readonly name: string }>(list: readonly T[]) =>
        list.filter((one) => one.name !== name);
      const cluster = {
        server: access.server,
        "certificate-authority-data": btoa(access.tls.caPem ?? ""),
        "tls-server-name": access.tls.serverName,
      };
      const namespace = account.access[0]?.namespace;
      await saveKubeconfig(
        cli,
        { path, file },
        {
          "current-context": name,
          clusters: [...others(file.clusters), { name, cluster }],
          users: [...others(file.users), { name, user: { token } }],
          contexts: [
            ...others(file.contexts),
            { name, context: { cluster: name, user: name, ...(namespace && { namespace }) } },
          ],
        },
      );
      await saveServerAddresses(env, { kubeconfig: path });
      await cli.print(`You are signed in as ${account.name}, and may ${abilityText(account)}. Try: wherry apps`);
      await cli.warn("To sign out, run: wherry logout");
    });
}
