/**
 * The endpoint for the event history, which keeps copies of Events for several days after the API has deleted them. The
 * endpoint returns a list of Events, including synthetic Events for terminated containers.
 */

/** Accepts GET with the parameters `namespace` (default: all) and `since` (RFC 3339). See also incidents.ts. */
export const historyPath = "/wherry/v1/history";

/** The reason of an Event about a container that crashed. */
export const crashReason = "ContainerCrashed";

/** The annotation with the last log lines of a crashed container. Only users who may read the pod's logs get it. */
export const lastLinesAnnotation = "wherry.io/last-lines";

/** Is "true" if `run` started the container of those lines, and "false" if not. Earlier releases omit it. */
export const runOutputAnnotation = "wherry.io/run-output";

/** The reason of an Event that records which user changed which fields of a workload. */
export const changeEventReason = "Changed";

/** The reason of an Event about a process that was killed for lack of memory, while its container runs on. */
export const processKilledReason = "ProcessOOMKilled";

/** The reason of an Event about a node's disk, which was full from the Event's first time to its last. */
export const diskFullReason = "DiskWasFull";

/** An Event has no field for them, so the author and the fields are stored as "AUTHOR changed FIELD, FIELD". */
export function parseChange(message = ""): { readonly author: string; readonly fields: string[] } | undefined {
  const [, author, fields] = /^(.+?) changed (.+)$/s.exec(message) ?? [];
  return author && fields ? { author, fields: fields.split(", ") } : undefined;
}
