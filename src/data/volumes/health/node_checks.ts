/** Asks nodes whether they can work together. `wherry doctor` and `wherry join` request these checks. */
import { z } from "zod";
import type { Operation, OperationHandlers } from "../../../cluster/rpc/operation.ts";
import { type Clock, withinTime } from "../../../env/clock.ts";
import type { Disk } from "../../../env/disk.ts";
import { describeError } from "../../../env/log.ts";
import type { NodeCheck } from "../../../wherry_api/node/node_check.ts";
import type { PathCheck } from "../../../wherry_api/node/pod_network.ts";
import type { Pool } from "../pool/pool.ts";

/** `file` is an archive that the schedule has written to `directory`. */
const CheckRequest = z.object({
  backups: z.object({ directory: z.string().startsWith("/"), file: z.string().optional() }).optional(),
});
export type CheckRequest = z.infer<typeof CheckRequest>;

export const checkNodeOperation: Operation<CheckRequest, Omit<NodeCheck, "node">> = {
  name: "check-node",
  allowed: "admins",
  request: CheckRequest,
  result: z.object({
    paths: z.array(
      z.object({
        node: z.string(),
        via: z.string(),
        podCidr: z.string(),
        kind: z.enum(["direct", "vxlan", "wireguard"]).optional(),
        result: z.enum(["open", "lost", "tooLarge", "noRoute", "unknown"]),
        error: z.string().optional(),
      }),
    ),
    backups: z.enum(["same", "present", "different", "missing", "unreadable"]).optional(),
    poolProblem: z.string().optional(),
    lacksBtrfsProgs: z.boolean().optional(),
    watchdogProblem: z.string().optional(),
  }),
};

const shareTimeoutMs = 5000;
export const checkNodeTimeoutMs = shareTimeoutMs + 3000;

export interface CheckSources {
  readonly clock: Clock;
  readonly disk: Pick<Disk, "exists" | "list">;
  readonly pool: Pick<Pool, "unsupportedReason" | "lacksPrograms">;
  readonly podNetwork: { checkPaths(): Promise<readonly PathCheck[]> };
  /** Says why this host has no watchdog for fencing. It must not open the device. */
  readonly findWatchdogProblem?: () => Promise<string | undefined>;
}

export function serveNodeChecks(handlers: OperationHandlers, sources: CheckSources): void {
  handlers.handle(checkNodeOperation, async (request) => {
    const [paths, backups, poolProblem, watchdogProblem] = await Promise.all([
      sources.podNetwork.checkPaths(),
      request.backups && checkBackups(sources, request.backups),
      sources.pool.unsupportedReason().catch(describeError),
      sources.findWatchdogProblem?.(),
    ]);
    const lacksBtrfsProgs = poolProblem === undefined ? undefined : await sources.pool.lacksPrograms();
    return { paths, backups, poolProblem, lacksBtrfsProgs, watchdogProblem };
  });
}

/** An empty mount point has the right path too, so only an archive shows that the directory is the same one. */
async function checkBackups(
  { disk, clock }: CheckSources,
  { directory, file }: NonNullable<CheckRequest["backups"]>,
): Promise<NodeCheck["backups"]> {
  const look = async () => {
    if (!(await disk.exists(directory))) return "missing";
    if (file === undefined) return (await disk.list(directory)).length > 0 ? "present" : "different";
    return (await disk.exists(`${directory}/${file}`)) ? "same" : "different";
  };
  return (await withinTime(clock, shareTimeoutMs, look()).catch(() => undefined)) ?? "unreadable";
}
