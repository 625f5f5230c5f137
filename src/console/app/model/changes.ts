/** Lists the changes to an app's objects, each with its author, fields and time. The functions here are pure. */

import { lastSeenMs } from "../../../health/diagnosis/pod_view.ts";
import type { Event } from "../../../kinds/core/event_versions.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { ObjectMeta } from "../../../kinds/meta/meta.ts";
import { formatTime } from "../../../kinds/meta/timestamp.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { changeOf } from "../../../wherry_api/cluster/event_history.ts";
import { strings } from "../strings.ts";

export interface ObjectChange {
  /** The kind and name, such as "Deployment web". */
  readonly object: string;
  /** The user who made the change. If the user is unknown, this is the tool that was used. */
  readonly author: string;
  readonly isUserKnown: boolean;
  /** The time of the change. Undefined for a change through the scale subresource, which records no time. */
  readonly at: string | undefined;
  /** The changed fields. Empty if the change created the object. */
  readonly fields: readonly string[];
}

export interface ManagedObject {
  readonly kind: string;
  readonly metadata: DeepReadonly<ObjectMeta>;
}

/** Fields that controllers and kubectl set for their own use. */
const bookkeepingFieldPattern =
  /^status\b|last-applied-configuration|deployment\.kubernetes\.io\/|\.kubernetes\.io\/(bind|bound|storage-prov|selected)/;

/**
 * Returns the changes to the app and its related objects, newest first. For a workload, the event history names the
 * user who made each change. For other objects, only managedFields are available, which name the last writer of each
 * field.
 */
export function appChanges(
  app: ManagedObject,
  events: readonly Observed<Event>[],
  related: readonly ManagedObject[],
): ObjectChange[] {
  const changesFromEvents = events.flatMap((event): ObjectChange[] => {
    const { kind, name } = event.involvedObject;
    const { author, fields } = changeOf(event) ?? {};
    if (kind !== app.kind || name !== app.metadata.name || !author || !fields) return [];
    const at = formatTime(lastSeenMs(event));
    return [{ object: `${kind} ${name}`, author, isUserKnown: true, at, fields }];
  });
  const hasMatchingEvent = ({ at }: ObjectChange) =>
    changesFromEvents.some((one) => at === undefined || Math.abs(Date.parse(one.at ?? "") - Date.parse(at)) <= 1000);
  const changesWithoutEvent = changesFromManagedFields(app).filter(
    (change) => change.fields.length === 0 || !hasMatchingEvent(change),
  );
  // "9" sorts after every timestamp, so a change without a time counts as the newest.
  return [...changesFromEvents, ...related.flatMap(changesFromManagedFields), ...changesWithoutEvent].sort((a, b) =>
    (b.at ?? "9").localeCompare(a.at ?? "9"),
  );
}

function changesFromManagedFields({ kind, metadata }: ManagedObject): ObjectChange[] {
  return (metadata.managedFields ?? []).flatMap(({ manager = "", time, fieldsV1 }) => {
    const fields = fieldsOf(fieldsV1, "")
      .filter((field) => !bookkeepingFieldPattern.test(field))
      .map((field) => field.replace(/^spec\.(template\.spec\.)?/, ""));
    if (fields.length === 0) return [];
    const user = /^(.+) \((console|deploy)\)$/.exec(manager)?.[1];
    return {
      object: `${kind} ${metadata.name}`,
      // Show kubectl's field managers as "command line", because the wherry CLI uses the same manager names.
      author: user ?? (/^kubectl\b/.test(manager) ? strings.attachments.commandLine : manager),
      isUserKnown: user !== undefined,
      at: time ?? undefined,
      fields: time === metadata.creationTimestamp ? [] : fields,
    };
  });
}

/**
 * Returns the field paths in a managedFields tree. The key "." marks a list entry that the field manager created. For
 * such an entry, only its own path is returned, without the fields inside it.
 */
function fieldsOf(tree: unknown, path: string): string[] {
  const entries = typeof tree === "object" && tree !== null ? Object.entries(tree) : [];
  const children = entries.filter(([key]) => key !== ".");
  if (children.length === 0 || (path.endsWith("]") && children.length < entries.length))
    return path === "" ? [] : [path];
  return children.flatMap(([key, value]) => fieldsOf(value, path + pathSegmentOf(key, path === "")));
}

function pathSegmentOf(key: string, isFirst: boolean): string {
  const rest = key.slice(2);
  if (key.startsWith("f:")) return isFirst ? rest : `.${rest}`;
  // The other keys have the forms k:{"name":"web"}, v:"value" and i:0.
  return `[${rest.replace(/"[^"]*":|[{}"]/g, "")}]`;
}
