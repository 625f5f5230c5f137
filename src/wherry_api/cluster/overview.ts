/** Returns the findings of the console's overview that the server computes, by check. */
export const overviewFindingsPath = "/wherry/v1/overview-findings";
