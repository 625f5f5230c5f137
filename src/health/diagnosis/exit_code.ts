import type { ContainerState } from "../../kinds/core/pod.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { formatCapacity } from "../../lib/byte_size.ts";

export type Termination = DeepReadonly<NonNullable<ContainerState["terminated"]>>;

const meanings: ReadonlyMap<number, string> = new Map([
  [125, "the container could not be started"],
  [126, "its command cannot be executed"],
  [127, "its command was not found"],
  [134, "it aborted"],
  [137, "it was killed"],
  [139, "it crashed: segmentation fault"],
  [143, "it received SIGTERM"],
]);

export const noSpaceWords = /no space left on device|ENOSPC|disk (is )?full/i;

/** Why a service with a memory ceiling was killed. Only the kernel's log tells the two causes apart. */
export const ceilingKillText = (ceilingBytes: number): string =>
  `either it reached its ceiling, which is the server's memory (${formatCapacity(ceilingBytes)}), or other programs filled the memory and the kernel chose it`;

/** Describes a container's exit, such as "exit code 137, killed for lack of memory". */
export function terminationText({ exitCode, reason, message = "" }: Termination): string {
  // Docker guesses the exit code of a container that it could not start.
  if (reason === "ContainerCannotRun" && noSpaceWords.test(message))
    return `exit code ${exitCode}, it could not start on a full disk`;
  const meaning = reason === "OOMKilled" ? "killed for lack of memory" : meanings.get(exitCode);
  return `exit code ${exitCode}${meaning === undefined ? "" : `, ${meaning}`}`;
}
