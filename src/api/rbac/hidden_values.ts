/**
 * Hides variables' values from an account that may not read Secrets. A value that a Compose file spells out is in the
 * pods' specs, and any variable can be part of a command, a label or a config file.
 */

import { tryParseJson } from "../../lib/json/try_parse.ts";
import { fieldOf, isRecord } from "../../lib/record.ts";
import { accountsGroup, hidden } from "../../wherry_api/access/names.ts";
import { isRunPod } from "../../wherry_api/access/runs.ts";
import { parseRouters, routersAnnotation } from "../../wherry_api/networking/routers.ts";
import type { Authorizer } from "../authorization.ts";
import type { CoreEvent, CoreResponse, CoreTarget, Identity } from "../core.ts";
import { withHiddenMessage, withHiddenQuotes } from "./hidden_messages.ts";

const harmlessAnnotation =
  /^(compose\.)?wherry\.io\/(?!(backup-.*|drill)-command$)|^(deployment|batch|pv|volume(\.beta)?)\.kubernetes\.io\/|^kubectl\.kubernetes\.io\/(restartedAt|default-container)$|^kubernetes\.io\/ingress\.class$/;

export const hidesValuesFrom = (
  authorizer: Authorizer,
  { identity, namespace }: Pick<CoreTarget, "namespace"> & { readonly identity: Identity },
): boolean =>
  identity.groups.includes(accountsGroup) &&
  !authorizer.decide({ identity, namespace, verb: "get", group: "", resource: "secrets" }).allowed;

export function withHiddenResponse({ object, remainingPages, ...response }: CoreResponse): CoreResponse {
  const pages = remainingPages && mapped(remainingPages, (page) => page.map(withHiddenValues));
  return { ...response, object: withHiddenValues(object), ...(pages && { remainingPages: pages }) };
}

export const withHiddenEvents = (events: AsyncIterable<CoreEvent>): AsyncIterable<CoreEvent> =>
  mapped(events, (event) => (event.type === "BOOKMARK" ? event : { ...event, object: withHiddenValues(event.object) }));

async function* mapped<T>(items: AsyncIterable<T>, change: (item: T) => T): AsyncGenerator<T> {
  for await (const item of items) yield change(item);
}

const mapValues = (fields: object, change: (key: string, value: unknown) => unknown) =>
  Object.fromEntries(Object.entries(fields).map(([key, value]) => [key, change(key, value)]));

/** Goes by the names of fields, so that it also covers the templates in other kinds, such as a ControllerRevision. */
function withHiddenValues(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withHiddenValues);
  if (!isRecord(value)) return value;
  const isDeploymentRecord = fieldOf(value, "metadata", "labels", "wherry.io/deployment-record") !== undefined;
  return mapValues(withHiddenMessage(value), (key, field) => {
    if (Array.isArray(field) && (key === "command" || key === "args")) return [hidden];
    if (Array.isArray(field) && (key === "env" || key === "httpHeaders"))
      return field.map((entry) => (isRecord(entry) && !entry.valueFrom ? { ...entry, value: hidden } : entry));
    if (key === "ephemeralContainerStatuses") return withoutTerminationMessages(field);
    if (!isRecord(field)) return withHiddenValues(field);
    if (key === "httpGet" && String(field.path).includes("?")) return withHiddenValues({ ...field, path: hidden });
    if (key === "status" && isRunPod(value.metadata)) return withoutTerminationMessages(withHiddenValues(field));
    if (key === "annotations") return withHiddenAnnotations(field);
    if (key === "binaryData") return mapValues(field, () => btoa(hidden));
    if (key !== "data") return withHiddenValues(field);
    if (isDeploymentRecord) return mapValues(field, (_, entry) => withHiddenQuotesInFile(String(entry)));
    return mapValues(field, (_, entry) => (typeof entry === "string" ? hidden : withHiddenValues(entry)));
  });
}

/** A record has JSON, and the lines of a log. */
function withHiddenQuotesInFile(text: string): string {
  const parsed = tryParseJson(text);
  return parsed === undefined
    ? withHiddenQuotes(text.split("\n")).join("\n")
    : JSON.stringify(withHiddenQuotes(parsed));
}

/** A container writes its termination message, or it is the end of its output. */
function withoutTerminationMessages(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutTerminationMessages);
  if (!isRecord(value)) return value;
  return mapValues(value, (key, field) =>
    key === "terminated" && isRecord(field) && field.message
      ? { ...field, message: hidden }
      : withoutTerminationMessages(field),
  );
}

function withHiddenAnnotations(annotations: Record<string, unknown>) {
  // Clients parse this one.
  const { "kubectl.kubernetes.io/last-applied-configuration": _, ...others } = annotations;
  return mapValues(others, (key, text) => {
    // A middleware's options can hold a key or a password.
    if (key === routersAnnotation) return JSON.stringify({ routers: parseRouters(String(text))?.routers ?? [] });
    return harmlessAnnotation.test(key) ? text : hidden;
  });
}
