/**
 * Stops a cloned host from taking over a cluster member. The check is needed because a host that joins with an existing
 * member's key replaces that member. See DESIGN.md.
 */
import { type Clock, sleep } from "../../env/clock.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { ClusterStore } from "../../store/cluster.ts";
import type { NameApplicant } from "./names.ts";

/**
 * How long to wait for the member's old connection to close. This is long enough for a dead connection to be detected.
 */
const disconnectTimeoutMs = 5000;
const pollMs = 250;

/**
 * Throws StatusError 409 if the joining host's key belongs to a member that is still running, or to a member with a
 * different name.
 */
export async function rejectCopiedKey(
  cluster: Pick<ClusterStore, "members" | "connections" | "status">,
  { name, publicKey }: Pick<NameApplicant, "name" | "publicKey">,
  clock: Clock,
): Promise<void> {
  const member = cluster.members().find((candidate) => candidate.publicKey === publicKey);
  if (member === undefined) return;
  const conflictError = (problem: string, alternativeAdvice: string) => {
    const message =
      `this host has the key of the member "${member.name}", ${problem}. If this host is a clone, run ` +
      `wherry uninstall on it, and join again under another name. Otherwise, ${alternativeAdvice}`;
    return new StatusError(409, "Conflict", message, {});
  };
  // Allow a different name if the member is a Raft learner. The learner may be left over from an earlier, interrupted
  // attempt by this same host to join under another name.
  if (member.name !== name && member.role !== "learner")
    throw conflictError(
      "but another name",
      `join as "${member.name}", or first run: wherry member remove ${member.name}`,
    );
  const isRunning = () =>
    member.id === cluster.status().memberId ||
    cluster.connections().some(({ id, connected }) => id === member.id && connected);
  for (let waitedMs = 0; isRunning(); waitedMs += pollMs) {
    if (waitedMs >= disconnectTimeoutMs) throw conflictError("which is connected", "stop that member first");
    await sleep(clock, pollMs);
  }
}
