/** The texts about a node that is refused because its version is too old. It looks lost, but needs only an upgrade. */
import { wherryCommand } from "./command_text.ts";
import type { Remedy } from "./diagnosis.ts";
import type { NodeConnection } from "./observation.ts";

export interface RefusalState {
  /** The members and agents. Absent if they were not read. */
  readonly connections?: readonly NodeConnection[] | undefined;
}

/** Completes "the server n2 is ...". Undefined if the node is not refused. */
export function refusalOf(node: string, { connections = [] }: RefusalState): string | undefined {
  const refused = connections.find(({ name, refusedVersion }) => name === node && refusedVersion !== undefined);
  return refused && `refused because its Wherry ${refused.refusedVersion} is too old`;
}

const steps = "a backup, install the new version on every server, witness and agent, and restart them together";

export const jointRestartRemedy = {
  text: `Take ${steps}. For the steps, run`,
  command: wherryCommand(["manual", "upgrade"]),
} satisfies Remedy;

export const jointRestartHint = `take ${steps}`;
export const jointRestartCommand = `${jointRestartRemedy.command}   # ${jointRestartHint}`;
