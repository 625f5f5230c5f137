/**
 * The endpoint for the history of the last days, which outlasts Events. It returns a list of Events, some of which
 * describe terminated containers.
 */

/** GET, with `namespace` (absent: every one) and `since` (RFC 3339). */
export const historyPath = "/wherry/v1/history";

/** Of an Event about a container that ended badly. */
export const crashReason = "ContainerCrashed";

/** There: what the container wrote last. Only who may read its log is given it. */
export const lastLinesAnnotation = "wherry.io/last-lines";

/** Of an Event that says who changed which fields of a workload. */
export const changeReason = "Changed";
