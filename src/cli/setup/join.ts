/** Adds a host to the current cluster as a server, an agent or a witness. */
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

/** Longer than `wherry join` waits. It matters only if this process ends before it revokes the token. */
const tokenTtlSeconds = 600;

/** Runs `wherry join` on the host, with the flags that follow "--". Returns its output. */
export async function joinCluster(cli: Cli, shell: RootShell, target: string, role: JoinRole): Promise<string> {
  const { api } = await cli.session();
  const { server } = await joinServerOf(api);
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
