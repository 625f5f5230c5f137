/** Adds a host to the current cluster as a server, an agent or a witness. */
import { parseArgs } from "node:util";
import { z } from "zod";
import { type ApiConnection, resourcePath } from "../../client/rest/api_connection.ts";
import { describeError } from "../../env/log.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { wherryVersionFromKubeletVersion } from "../../lib/version.ts";
import { caHash, type JoinRole, parseJoinToken } from "../../wherry_api/cluster/bootstrap_token.ts";
import type { Cli } from "../cli.ts";
import { createJoinToken, joinServerOf, revokeJoinToken } from "../nodes/join_token.ts";
import { shellQuote } from "../ssh.ts";
import { change } from "./install.ts";
import { type ClusterFacts, refusal } from "./plan.ts";
import type { RootShell } from "./root_shell.ts";

const AccessReview = z.object({ status: z.object({ allowed: z.boolean() }) });
const Version = z.object({ gitVersion: z.string() });
const RootCa = z.object({ data: z.object({ "ca.crt": z.string() }) });

/** Throws unless the current login is an admin's, so that no host is changed in vain. */
export async function readClusterFacts(api: ApiConnection): Promise<ClusterFacts> {
  const review = await api.json({
    method: "POST",
    path: "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
    body: { spec: { resourceAttributes: { verb: "*", group: "*", resource: "*" } } },
  });
  if (!AccessReview.parse(review).status.allowed) throw refusal(`only an admin can add a host to ${api.server}`);
  const { gitVersion } = Version.parse(await api.json({ method: "GET", path: "/version" }));
  const version = wherryVersionFromKubeletVersion(gitVersion);
  if (version === undefined) throw refusal(`the current cluster, ${api.server}, does not run Wherry`);
  const path = resourcePath(configMapKind, "kube-system", "kube-root-ca.crt");
  const rootCa = RootCa.parse(await api.json({ method: "GET", path })).data["ca.crt"];
  return { version, caHash: caHash(rootCa), serverCount: (await joinServerOf(api)).serverCount };
}

function givenServer(args: readonly string[]): string | undefined {
  const { server } = parseArgs({ args, options: { server: { type: "string" } }, strict: false }).values;
  return typeof server === "string" ? server : undefined;
}

/**
 * Returns the API's URL that the host reaches: a server's own address, or else the login's, as over a VPN. Throws if it
 * reaches neither.
 */
export async function findJoinServer(cli: Cli, shell: RootShell, target: string): Promise<string> {
  const given = givenServer(cli.afterDash ?? []);
  if (given !== undefined) return given;
  const { api } = await cli.session();
  const candidates = [...new Set([(await joinServerOf(api)).server, api.server])];
  for (const server of candidates) {
    const { hostname, port } = new URL(server);
    const connect = `timeout 5 bash -c 'exec 3<>"/dev/tcp/$0/$1"' ${shellQuote(hostname.replace(/^\[|\]$/g, ""))} ${port || 443}`;
    const output = await shell.run(`${connect} 2>/dev/null || echo unreachable`, `reach ${server}`);
    if (!output.includes("unreachable")) return server;
  }
  throw refusal(
    `${target} cannot reach the cluster at ${candidates.join(" or ")}. Check its route and the firewalls, or name an address that it reaches: add "-- --server https://HOST:6443"`,
  );
}

/** Longer than `wherry join` waits. It matters only if this process ends before it revokes the token. */
const tokenTtlSeconds = 600;

interface Join {
  readonly target: string;
  readonly role: JoinRole;
  readonly server: string;
}

/** Runs `wherry join` on the host, with the flags that follow "--". Returns its output. */
export async function joinCluster(cli: Cli, shell: RootShell, { target, role, server }: Join): Promise<string> {
  const { api } = await cli.session();
  const token = await createJoinToken(api, {
    ttlSeconds: tokenTtlSeconds,
    description: `wherry setup ${target}`,
    role,
  });
  const flags = [...(role === "server" ? [] : [`--${role}`]), "--server", server, ...(cli.afterDash ?? [])];
  try {
    const script = `WHERRY_TOKEN=${shellQuote(token)} wherry join ${flags.map(shellQuote).join(" ")}`;
    return await change(shell, script, `finish the join of ${target}`);
  } catch (error) {
    throw new Error(`${describeError(error)}\nRun "wherry setup" again to continue. Flags for the join go after "--"`);
  } finally {
    // The token expires soon anyway, and the join's own error matters more.
    await revokeJoinToken(api, parseJoinToken(token)?.id ?? "").catch(() => undefined);
  }
}
