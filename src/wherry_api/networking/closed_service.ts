/**
 * On a Service that visitors must not reach, while its database is upgraded or replaced. Its domains answer 503, and
 * its published ports refuse connections. Pods and the checks of domains still reach it.
 */
export const closedAnnotation = "wherry.io/closed";

type Annotated = { readonly annotations?: Readonly<Record<string, string>> | null | undefined };

export const isClosed = (metadata: Annotated | undefined): boolean =>
  metadata?.annotations?.[closedAnnotation] !== undefined;
