/** Returns the findings of the console's overview that the server computes, by check. */
export const overviewFindingsPath = "/wherry/v1/overview-findings";
/** Returns the findings of an app's page. The query has the app's `type`, `namespace` and `name`. */
export const appFindingsPath = "/wherry/v1/app-findings";
