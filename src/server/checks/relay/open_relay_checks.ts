/** Connects the relay's checks to a running server. */
import type { NodeRpcClient } from "../../../cluster/rpc/operation.ts";
import { AccountStore } from "../../../control/ingress/acme/account_store.ts";
import { AcmeSession } from "../../../control/ingress/acme/acme_session.ts";
import { withinTime } from "../../../env/clock.ts";
import type { ApiServer } from "../../api/api_server.ts";
import type { Config } from "../../config/config.ts";
import { certificateOptions } from "../../leader_tasks.ts";
import type { ServerEnv } from "../../server_env.ts";
import { type RelayChecks, relayChecks } from "./relay_checks.ts";

const accountTimeoutMs = 15_000;

export function openRelayChecks(
  { admin: client, core }: ApiServer,
  cluster: { readonly nodeRpc: NodeRpcClient; serverNames(): readonly string[] },
  config: Config,
  env: ServerEnv,
  signal: AbortSignal,
): RelayChecks {
  const account = async () => {
    const accountKeyPem = () => new AccountStore(client, env.clock).keyPem(env.pki);
    const session = new AcmeSession({ ...env, ...certificateOptions(config, env), signal, accountKeyPem });
    const url = await withinTime(env.clock, accountTimeoutMs, session.accountUrl());
    if (!url) throw new Error("the ACME server did not answer");
    return { url, issuers: (await session.directory()).meta?.caaIdentities ?? [] };
  };
  const caa = { account, resolveCaa: async (name: string) => (await env.resolveCaa?.(name)) ?? [] };
  return relayChecks({
    ...env,
    ...cluster,
    client,
    authorizer: core.authorizer,
    http: env.httpClient,
    nodeIp: config.nodeIp,
    caa,
  });
}
