/**
 * The API path for Git sources. It is not in source.ts, because importing that file would add zod to the web console's
 * bundle.
 */
export const sourcesPath = "/wherry/v1/sources";
export const sourceInspectionPath = "/wherry/v1/source-inspection";

/** The start of the paths to which Git providers send push webhooks. */
export const webhooksPrefix = "/wherry/v1/webhooks/";
