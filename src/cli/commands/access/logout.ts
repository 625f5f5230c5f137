import { Command } from "@commander-js/extra-typings";
import { z } from "zod";
import { sha256Of } from "../../../cluster/access/account.ts";
import { keyOfToken } from "../../../cluster/access/codes.ts";
import { loginIdOf } from "../../../cluster/access/logins.ts";
import { describeError } from "../../../env/log.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { loginsPathOf, ownAccountPath } from "../../../wherry_api/access/routes.ts";
import type { Cli } from "../../cli.ts";
import type { Kubeconfig } from "../../client/kubeconfig.ts";
import { openSession } from "../../client/session.ts";
import { UsageError } from "../../errors.ts";
import { readUserKubeconfig } from "../../kubeconfig/connect.ts";
import { saveKubeconfig } from "../../kubeconfig/edit.ts";

export function define(cli: Cli) {
  return new Command()
    .description("End this computer's login on the servers, and remove it from your kubeconfig")
    .addHelpText("after", "\nExample:\n  wherry logout")
    .action(async () => {
      const { path, content: file } = await readUserKubeconfig(cli);
      const context = cli.flags.context ?? file["current-context"];
      const user = file.contexts.find(({ name }) => name === context)?.context.user;
      const token = file.users.find(({ name }) => name === user)?.user?.token;
      if (token === undefined || keyOfToken(token) === undefined)
        throw new UsageError(
          `the context "${context ?? ""}" in ${path} has no login from "wherry login" or "wherry connect". To select another, add --context NAME`,
        );
      await endLogin(cli, path, token);
      await saveKubeconfig(cli, { path, file }, withoutToken(file, token));
      await cli.print("You are signed out.");
    });
}

async function endLogin({ env, flags }: Cli, kubeconfig: string, token: string): Promise<void> {
  const { api } = await openSession(env, { requestTimeoutMs: 30_000, ...flags, kubeconfig }, () => {});
  try {
    const { name } = z.object({ name: z.string() }).parse(await api.json({ method: "GET", path: ownAccountPath }));
    await api.json({ method: "DELETE", path: `${loginsPathOf(name)}/${loginIdOf({ sha256: sha256Of(token) })}` });
  } catch (error) {
    const hasEndedAlready = error instanceof StatusError && error.code === 401;
    if (hasEndedAlready) return;
    throw new Error(`you are still signed in, because the cluster did not end the login: ${describeError(error)}`);
  }
}

/** Removes the users that have the token, their contexts, and the clusters that only those contexts name. */
function withoutToken(file: Kubeconfig, token: string): Partial<Kubeconfig> {
  const endedUsers = file.users.filter(({ user }) => user?.token === token).map(({ name }) => name);
  const ended = file.contexts.filter(({ context }) => endedUsers.includes(context.user ?? ""));
  const contexts = file.contexts.filter((one) => !ended.includes(one));
  const namesCluster = (list: Kubeconfig["contexts"], name: string) => list.some((one) => one.context.cluster === name);
  return {
    ...(ended.some(({ name }) => name === file["current-context"]) && { "current-context": "" }),
    contexts,
    users: file.users.filter(({ name }) => !endedUsers.includes(name)),
    clusters: file.clusters.filter(({ name }) => namesCluster(contexts, name) || !namesCluster(ended, name)),
  };
}
