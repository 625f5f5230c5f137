/** How a check ends, and what that changes in the app's entry. Pure. */
import type { AppUpdates, NewImage } from "../../wherry_api/deploy/updates.ts";

type Failure = NonNullable<AppUpdates["failure"]>;

export type Outcome =
  /** The app is stopped, or someone else is deploying it. */
  | { readonly type: "idle" }
  | { readonly type: "unchanged" }
  | { readonly type: "registry" | "skipped"; readonly text: string; readonly release: number | undefined }
  | { readonly type: "updated"; readonly images: readonly NewImage[]; readonly notes: readonly string[] }
  | { readonly type: "failed"; readonly failure: Failure; readonly logLines: readonly string[] };

const maxTried = 50;
const maxNotes = 3;
const maxTextLength = 600;
const shorten = (text: string) => text.slice(0, maxTextLength);

/** `offered` are the images that the registries have in place of the app's. Undefined if they were not asked. */
export function entryAfter(
  before: AppUpdates,
  outcome: Outcome,
  offered: readonly NewImage[] | undefined,
  at: string,
): Partial<AppUpdates> {
  const isOffered = (id: string) => offered?.some((one) => one.id === id) ?? true;
  const common = {
    dueAfter: at,
    running: undefined,
    obstacle: undefined,
    ...(offered && { checkedAt: at }),
    failure: before.failure?.images.some(({ id }) => isOffered(id)) ? before.failure : undefined,
  };
  const triedWith = (images: readonly NewImage[]) => {
    const earlier = (before.tried ?? []).toSorted((a, b) => Number(isOffered(b)) - Number(isOffered(a)));
    return [...new Set([...images.map(({ id }) => id), ...earlier])].slice(0, maxTried);
  };
  switch (outcome.type) {
    case "idle":
    case "unchanged":
      return common;
    case "updated": {
      const notes = [...new Set(outcome.notes)].slice(0, maxNotes).map(shorten);
      return { ...common, updatedAt: at, notes, tried: triedWith(outcome.images) };
    }
    case "failed": {
      const { failure } = outcome;
      return { ...common, failure: { ...failure, text: shorten(failure.text) }, tried: triedWith(failure.images) };
    }
    default: {
      const { type: kind, text, release } = outcome;
      const since = before.obstacle?.kind === kind ? before.obstacle.since : at;
      return { ...common, obstacle: { kind, since, release, text: shorten(text) } };
    }
  }
}
