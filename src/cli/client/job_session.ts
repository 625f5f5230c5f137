import { ownApps } from "../../apps/model/record/own_apps.ts";
import type { ApiConnection } from "../../client/rest/api_connection.ts";
import { codeOfToken, parseCode } from "../../cluster/access/codes.ts";
import type { CliEnv, GlobalFlags, Session } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { findApi } from "./find_api.ts";
import type { ClusterAccess } from "./kubeconfig.ts";

/** Connects with the secret in WHERRY_ACCESS. */
export async function openJobSession(
  env: CliEnv,
  flags: GlobalFlags,
  secret: string,
  connect: (access: ClusterAccess) => ApiConnection,
): Promise<Session> {
  const location = parseCode(codeOfToken(secret) ?? "")?.location;
  // Do not echo the value, because a job's log is often public.
  if (location === undefined)
    throw new UsageError(
      'WHERRY_ACCESS is not a complete secret from "wherry invite --ci". Copy it again, or unset it',
    );
  const api = connect({ ...(await findApi(env, flags, location)), token: flags.token ?? secret });
  const apps = await ownApps(api);
  const onlyApp = apps.length === 1 ? apps[0]?.app : undefined;
  return { api, namespace: flags.namespace ?? apps[0]?.namespace ?? "default", isInvited: true, onlyApp };
}
