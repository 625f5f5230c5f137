/** Leaves forks out of the cluster's health: `status`, `doctor`, alerts and the console's overview. */
import type { Namespace } from "../../kinds/core/namespace.ts";
import type { Observed } from "../../kinds/kind.ts";

/** Spelled out, because importing it would add the schema of a fork's record to the console's first load. */
const forkOfLabel = "wherry.io/fork-of";

export type Namespaces = readonly Observed<Namespace>[];

export const originOfFork = (namespaces: Namespaces, name: string | undefined) =>
  namespaces.find(({ metadata }) => metadata.name === name)?.metadata.labels?.[forkOfLabel];

/** An app, an object, or a finding about "NAMESPACE/NAME". */
interface Namespaced {
  readonly namespace?: string | undefined;
  readonly metadata?: { readonly namespace?: string | undefined };
  readonly about?: string | undefined;
}

export const outsideForks = <T extends Namespaced>(items: readonly T[], namespaces: Namespaces = []): T[] =>
  items.filter(
    (one) => !originOfFork(namespaces, one.namespace ?? one.metadata?.namespace ?? one.about?.match(/^(.*?)\//)?.[1]),
  );
