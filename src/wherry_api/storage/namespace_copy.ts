import { fieldOf, listAt } from "../../lib/record.ts";
import { scheduledForLabel } from "../deploy/compose_label.ts";

/**
 * Marks a Namespace that a restore created as a copy, and names the original. The copy's Compose networks end at its
 * namespace. The mark is on the Namespace, because `compose down` deletes the Services.
 */
export const copyOfAnnotation = "wherry.io/copy-of";
/** The host paths that the original wrote to, as a JSON array. They stay known after the original's `compose down`. */
export const originalPathsAnnotation = "wherry.io/original-paths";
/** The ports, domains and scheduled commands of the original, as a JSON array. */
export const originalAddressesAnnotation = "wherry.io/original-addresses";

type Annotated = {
  readonly metadata?: { readonly annotations?: Readonly<Record<string, unknown>> | null | undefined } | undefined;
};

export const isMarkedAsCopy = (namespace: Annotated | undefined): boolean =>
  namespace?.metadata?.annotations?.[copyOfAnnotation] !== undefined;

/** The namespace that a copy or a fork was made from. */
export const originOfCopy = (namespace: Annotated | undefined): string | undefined =>
  namespace?.metadata?.annotations?.[copyOfAnnotation]?.toString();

export interface Original {
  readonly namespace: string;
  readonly paths: readonly string[];
  readonly addresses: readonly string[];
}

/** Returns undefined if the namespace is not a copy. */
export function originalOf(copy: Annotated | undefined): Original | undefined {
  if (!isMarkedAsCopy(copy)) return undefined;
  const annotations = copy?.metadata?.annotations ?? {};
  const listOf = (key: string): string[] => {
    try {
      return JSON.parse(String(annotations[key])).map(String);
    } catch {
      return [];
    }
  };
  return {
    namespace: String(annotations[copyOfAnnotation]),
    paths: listOf(originalPathsAnnotation),
    addresses: listOf(originalAddressesAnnotation),
  };
}

export const isScheduledCommand = (object: unknown): boolean =>
  fieldOf(object, "kind") === "CronJob" && fieldOf(object, "metadata", "labels", scheduledForLabel) !== undefined;

/** What only one of a copy and its original should have, such as "shop.test", "80/TCP" and "schedule/web-mail". */
export function addressesOf(object: unknown): string[] {
  if (isScheduledCommand(object)) return [`schedule/${fieldOf(object, "metadata", "name")}`];
  const portText = (port: unknown, field: string) =>
    fieldOf(port, field) ? `${fieldOf(port, field)}/${fieldOf(port, "protocol") ?? "TCP"}` : [];
  if (fieldOf(object, "kind") === "Ingress")
    return listAt(object, "spec", "rules").map((rule) => String(fieldOf(rule, "host") ?? "*"));
  if (fieldOf(object, "spec", "type") === "LoadBalancer")
    return listAt(object, "spec", "ports").flatMap((port) => portText(port, "port"));
  return listAt(object, "spec", "template", "spec", "containers").flatMap((container) =>
    listAt(container, "ports").flatMap((port) => portText(port, "hostPort")),
  );
}
