/** The label of a fork. It is apart from the record, so that the console's first load needs no schema. */

/** Names the namespace that was forked. Everything that isolates a fork depends on this label alone. */
export const forkOfLabel = "wherry.io/fork-of";

type Entries = Readonly<Record<string, unknown>> | null | undefined;
export type Marked = { readonly metadata?: { readonly labels?: Entries; readonly annotations?: Entries } | undefined };

export const isFork = (namespace: Marked | undefined): boolean =>
  namespace?.metadata?.labels?.[forkOfLabel] !== undefined;
