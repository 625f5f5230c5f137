/**
 * The endpoint for the event history, which keeps copies of Events for several days after the API has deleted them. The
 * endpoint returns a list of Events, including synthetic Events for terminated containers.
 */
import * as z from "zod/mini";
import type { Event } from "../../kinds/core/event_versions.ts";
import type { Observed } from "../../kinds/kind.ts";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";

/** Accepts GET with the parameters `namespace` (default: all) and `since` (RFC 3339). See also incidents.ts. */
export const historyPath = "/wherry/v1/history";

/** The reason of an Event about a container that crashed. */
export const crashReason = "ContainerCrashed";

/** The annotation with the last log lines of a crashed container. Only users who may read the pod's logs get it. */
export const lastLinesAnnotation = "wherry.io/last-lines";

/** Is "true" if `run` started the container of those lines, and "false" if not. Versions before 0.6.0 omit it. */
export const runOutputAnnotation = "wherry.io/run-output";

/** The reason of an Event that records which user changed which fields of a workload. */
export const changeEventReason = "Changed";

/** The reason of an Event about a process that was killed for lack of memory, while its container runs on. */
export const processKilledReason = "ProcessOOMKilled";

/** The reason of an Event about a node's disk, which was full from the Event's first time to its last. */
export const diskFullReason = "DiskWasFull";

/** On an Event with `changeEventReason`: a `Change` as JSON. */
export const changeAnnotation = "wherry.io/change";
export const Change = z.object({ author: z.string(), fields: z.array(z.string()) });
export type Change = z.infer<typeof Change>;

export function changeOf({ metadata, reason, message = "" }: Observed<Event>): Change | undefined {
  if (reason !== changeEventReason) return undefined;
  return tryParseJsonAs(Change, metadata.annotations?.[changeAnnotation]) ?? changeFromMessage(message);
}

/** Versions before 0.6.0 stored only the message. */
function changeFromMessage(message: string): Change | undefined {
  const [, author, fields] = /^(.+?) changed (.+)$/s.exec(message) ?? [];
  return author && fields ? { author, fields: fields.split(", ") } : undefined;
}
