import type { DeployContext, DeployEvent, HostFirewall } from "../../apps/model/api/context.ts";
import { type Hazard, hazardText } from "../../apps/model/objects/hazard.ts";
import { readObject } from "../../client/rest/object.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { Cli } from "../cli.ts";
import { leftToPerson } from "../errors.ts";
import { showNotices, showOutput } from "../output/events.ts";
import { acceptsHazards, canAskAboutHazards, type Question } from "../settings/hazard_prompt.ts";
import { localNodeName } from "./local_node_name.ts";

/**
 * Builds the context for applying or removing objects. It uses the command's API connection, and prints progress to the
 * terminal.
 */
export async function deployContext(cli: Cli): Promise<DeployContext> {
  const { api } = await cli.session();
  return {
    api,
    clock: cli.env.clock,
    report: (event) => printEvent(cli, event),
    confirm: (hazards) => acceptsHazards(cli, hazards.map(questionOf)),
    protectionError: cli.env.isCodingAgent ? leftToPerson : undefined,
    isInteractive: canAskAboutHazards(cli),
    onInterrupt: cli.env.onInterrupt,
    hostFirewall: () => readHostFirewall(cli),
    hasFiles: async (node, path) => ((await localNodeName(cli)) === node ? hasFiles(cli, path) : undefined),
  };
}

export const questionOf = (hazard: Hazard): Question => ({ id: hazard.id, text: hazardText(hazard) });

async function readHostFirewall(cli: Cli): Promise<HostFirewall | undefined> {
  const rules = (await cli.env.dockerUserRules?.()) ?? [];
  const nodeName = rules.length === 0 ? undefined : await localNodeName(cli).catch(() => undefined);
  if (nodeName === undefined) return undefined;
  const node = await readObject((await cli.session()).api, nodeKind, undefined, nodeName).catch(() => undefined);
  // Without the Node, assume the default range, so that ufw-docker's rules are still recognized.
  return { rules, podCidr: node?.spec.podCIDR ?? "10.42.0.0/16" };
}

async function hasFiles({ env: { files } }: Cli, path: string): Promise<boolean> {
  try {
    const kind = await files.kindOf(path);
    if (kind === "directory") for await (const entry of files.walk(path)) if (entry.path !== "") return true;
    return kind === "file";
  } catch {
    return true; // A directory that only a service's user may read, such as a database's, is in use.
  }
}

const changeActions = { created: "create", configured: "change", unchanged: "unchanged", deleted: "delete" } as const;

function printEvent(cli: Cli, event: DeployEvent): Promise<void> {
  if (event.type === "progress")
    return event.isOutput || event.isEvidence
      ? showOutput(cli, event.isOutput ? "release-command" : "service", event.text)
      : cli.warn(event.text);
  if (event.type === "note") return showNotices(cli, { ...event, code: event.code ?? "Note" });
  if (event.type === "error")
    return cli.events?.fail(event.code ?? "Failed", event.text) ?? cli.warn(`error: ${event.text}`);
  const { apiVersion, kind, name, namespace } = event.object;
  if (cli.events && event.action === "unchanged") return Promise.resolve();
  if (cli.events)
    return cli.events.emit({ type: "change", action: changeActions[event.action], kind, name, namespace });
  const group = apiVersion.includes("/") ? `.${apiVersion.split("/")[0]}` : "";
  return cli.print(`${kind.toLowerCase()}${group}/${name} ${event.action}`);
}
