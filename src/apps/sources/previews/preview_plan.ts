/** Decides which branches have a preview. Pure. */
import { createHash } from "node:crypto";
import { matchesBranch, type PreviewBranch, type PreviewSettings } from "../definition/previews.ts";
import { SourceSpec } from "../definition/source.ts";
import type { RemoteBranch } from "../git/git.ts";

/** Bounds the state in the source's Secret. */
const maxBranches = 500;

export interface PreviewObservation {
  readonly source: string;
  /** The branch that the source itself deploys, or "" for the default branch. */
  readonly ref: string;
  readonly settings: Pick<PreviewSettings, "branches" | "limit" | "ttlMs">;
  readonly remote: readonly RemoteBranch[];
  readonly before: readonly PreviewBranch[];
  /** The names of all namespaces and sources. */
  readonly takenNames: ReadonlySet<string>;
  /** The previews whose fork has been deleted since it was set up. */
  readonly lostNames: ReadonlySet<string>;
  readonly nowMs: number;
}

export const refOfBranch = (branch: string): string => `refs/heads/${branch}`;

function freeName(source: string, branch: string, taken: ReadonlySet<string>): string {
  const plain = `${source}-${branch.toLowerCase()}`.replace(/[^a-z0-9]+/g, "-").replace(/-$/, "");
  if (plain.length <= 63 && !taken.has(plain)) return plain;
  const hash = createHash("sha256").update(`${source}/${branch}`).digest("hex").slice(0, 6);
  return `${plain.slice(0, 56).replace(/-$/, "")}-${hash}`;
}

/** The most recently pushed branches get the previews, so that abandoned ones never keep new work waiting. */
export function planPreviews(observation: PreviewObservation): PreviewBranch[] {
  const { source, ref, settings, remote, before, lostNames, nowMs } = observation;
  const isDeployed = ({ name, isDefault }: RemoteBranch) =>
    ref === "" || ref === "HEAD" ? isDefault : [name, refOfBranch(name)].includes(ref);
  const matching = remote.filter(
    (one) =>
      matchesBranch(settings.branches, one.name) &&
      !isDeployed(one) &&
      SourceSpec.shape.ref.safeParse(refOfBranch(one.name)).success,
  );
  if (matching.length > maxBranches)
    throw new Error(`${matching.length} branches match, and the limit is ${maxBranches}. Use a narrower pattern`);
  const taken = new Set([...observation.takenNames, ...before.map(({ name }) => name)]);
  const branches = matching.map(({ name: branch, commitId: commit }): PreviewBranch => {
    const known = before.find((one) => one.branch === branch);
    if (known?.commit === commit) return known;
    const name = known?.name ?? freeName(source, branch, taken);
    taken.add(name);
    return { branch, name, commit, pushedAtMs: nowMs, state: "active" };
  });
  let free = settings.limit;
  const stateOf = (one: PreviewBranch): PreviewBranch["state"] => {
    if (nowMs >= one.pushedAtMs + settings.ttlMs) return "expired";
    const wasDeleted = before.includes(one) && one.state === "active" && lostNames.has(one.name);
    if (one.state === "deleted" || wasDeleted) return "deleted";
    return free-- > 0 ? "active" : "over the limit";
  };
  return branches
    .toSorted((a, b) => b.pushedAtMs - a.pushedAtMs || (a.branch < b.branch ? -1 : 1))
    .map((one) => ({ ...one, state: stateOf(one) }));
}
