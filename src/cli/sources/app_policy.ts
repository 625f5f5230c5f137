/** Applies --auto-update and --allow-egress to the app of a Git source. They outlive the source. */

import { changePolicy } from "../../apps/deploy/policy/policy.ts";
import type { PolicyChange } from "../../apps/deploy/protocol/protocol.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../client/deploy_context.ts";
import { hasPolicyFlags } from "../settings/setting_flags.ts";
import { callSourceApi } from "./source_api.ts";

export async function changePolicyOfSource(cli: Cli, name: string, policy: PolicyChange): Promise<void> {
  if (!hasPolicyFlags(policy)) return;
  const { deployment } = (await callSourceApi(cli, "GET", [name])).status;
  if (deployment === undefined)
    throw new Error(`--auto-update and --allow-egress need an app, and the source ${name} has not deployed one yet`);
  await changePolicy(await deployContext(cli), deployment, policy);
}
