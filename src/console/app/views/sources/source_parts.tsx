import { ageOf } from "../../../../lib/duration.ts";
import type { Commit } from "../../../../sources/git/git.ts";
import type { SourceState } from "../../../../sources/source.ts";
import { shortCommit } from "../../../../sources/source_text.ts";
import { Badge } from "../../ui/index.ts";
import { strings } from "./strings.ts";

const tones = { Synced: "good", Syncing: "info", Drifted: "warning", Failed: "bad", Paused: "neutral" } as const;

export function StateBadge({ state }: { readonly state: SourceState }) {
  return <Badge tone={tones[state]}>{state}</Badge>;
}

export function CommitLine({ commit }: { readonly commit: Commit }) {
  return (
    <>
      <code title={commit.id}>{shortCommit(commit)}</code> {commit.subject}
    </>
  );
}

/** The server's clock may be ahead of the browser's. */
export function ago(time: string | undefined, nowMs: number): string {
  return time === undefined ? strings.never : strings.ago(ageOf(time, Math.max(nowMs, Date.parse(time))));
}
