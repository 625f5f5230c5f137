/** Offers a swap file. The offer is not a finding, so a host without swap stays healthy for scripts and alerts. */
import { readList } from "../../client/rest/object.ts";
import { readInstallationRecord } from "../../cluster/installation/record.ts";
import { witnessService } from "../../cluster/installation/service.ts";
import { containsNode } from "../../cluster/installation/service_setup.ts";
import { planSwap, type SwapFile, swapFilePath, swapSecretsWarning } from "../../cluster/installation/swap_plan.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { controlPlaneLabel } from "../../kinds/core/node_labels.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { formatCapacity } from "../../lib/byte_size.ts";
import { agentStateFile } from "../../wherry_api/cluster/agent_state.ts";
import type { Cli } from "../cli.ts";
import { formatError } from "../errors.ts";
import { serverOnlyError } from "../help/server_only.ts";
import { textWidth, wrapText } from "../output/word_wrap.ts";
import { readMembers } from "../status/members.ts";
import type { Ask } from "./auto_fix.ts";

/** Adds the swap file without a question. Throws if this host cannot have one. */
export async function addSwap(cli: Cli, dataDir: string | undefined): Promise<void> {
  const file = await cli.env.loadSwapFile?.();
  if (file === undefined || dataDir === undefined) throw serverOnlyError("adding swap");
  const host = await file.inspect();
  const plan = planSwap(host);
  const problem = plan.kind === "exists" ? undefined : await roleProblem(cli, dataDir);
  if (plan.kind === "exists" || (problem !== undefined && host.activeSwap.length > 0)) {
    if (host.activeSwap.includes(swapFilePath)) await file.keep();
    return printParagraph(cli, `This host already has swap, which is used as it is: ${host.activeSwap.join(", ")}.`);
  }
  if (problem !== undefined) throw new Error(`no swap file was added, because ${problem}`);
  if (plan.kind === "refuse") throw new Error(`no swap file was added, because ${plan.reason}`);
  await create(cli, file, plan.sizeBytes, ` ${swapSecretsWarning}`);
}

/** If swap is short, asks whether to add the file or, without `ask`, says how. Says why if the host can have none. */
export async function offerSwap(cli: Cli, dataDir: string, ask?: Ask): Promise<void> {
  const file = await cli.env.loadSwapFile?.();
  // The checks must not fail because of an offer. With --swap, the error is reported.
  const host = await file?.inspect().catch(() => undefined);
  if (file === undefined || host === undefined) return;
  const plan = planSwap(host);
  if (plan.kind === "exists" || (await roleProblem(cli, dataDir)) !== undefined) return;
  if (plan.kind === "refuse") return printParagraph(cli, `No swap file is offered, because ${plan.reason}.`);
  const amount = host.activeSwap.length === 0 ? "no" : `only ${formatCapacity(host.swapBytes)} of`;
  const offer =
    `This host has ${amount} swap. With a swap file of ${formatCapacity(plan.sizeBytes)}${host.hasZswap ? " and zswap" : ""}, ` +
    `it holds more apps, because idle ones move to the disk. ${swapSecretsWarning}`;
  await printParagraph(cli, ask ? offer : `${offer} To add it, run: wherry doctor --swap`);
  if (await ask?.(`Add ${swapFilePath}?`)) await create(cli, file, plan.sizeBytes);
}

async function create(cli: Cli, file: SwapFile, sizeBytes: number, note = ""): Promise<void> {
  const { usesZswap } = await file.add(sizeBytes);
  const added = `Added ${formatCapacity(sizeBytes)} of swap in ${swapFilePath}, ${usesZswap ? "with" : "without"} zswap.`;
  await printParagraph(cli, `${added} It stays on after a reboot.${note}`);
}

/** Why the node on this host gets no swap file. Undefined for a single server, an agent, and a host without a node. */
async function roleProblem(cli: Cli, dataDir: string): Promise<string | undefined> {
  const { disk } = cli.env;
  try {
    if (!(await containsNode(disk, dataDir)))
      return (await disk.exists(witnessService.pointerFile)) ? "this host is a witness, which runs no apps" : undefined;
    const role = (await readInstallationRecord(disk, dataDir))?.role;
    if (role === "agent" || (await disk.exists(`${dataDir}/${agentStateFile}`))) return undefined;
    return (await countServers(cli)) > 1
      ? "this is one of several servers. Swapping competes with their writes for the disk, and a server that stalls loses its leadership or its apps. Add memory, or an agent"
      : undefined;
  } catch (error) {
    const cause = formatError(error).replace(/^error: /, "");
    return `only a single server gets one, and the servers cannot be listed (${cause}). Start Wherry, and run this command as root`;
  }
}

async function countServers(cli: Cli): Promise<number> {
  const { api } = await cli.session();
  try {
    return (await readMembers(api)).members.length;
  } catch (error) {
    // With an external etcd, the servers are not members.
    if (!isNotFound(error)) throw error;
    return (await readList(api, nodeKind, undefined, { labelSelector: controlPlaneLabel })).length;
  }
}

function printParagraph(cli: Cli, text: string): Promise<void> {
  return cli.print(`\n${wrapText(text, textWidth(cli.env.terminal)).join("\n")}`);
}
