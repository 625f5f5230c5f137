/**
 * The UI strings of an app's Logs tab. They are in a separate file to keep them out of the console's initial bundle.
 */
export const logStrings = {
  search: "Search",
  follow: "Follow",
  noOutput: "No log output yet.",
  noMatches: "No matching lines.",
  olderLinesHidden: "Older lines are hidden. Use the search to find them.",
  allPods: "All pods",
  deletedPod: (pod: string) => `${pod} (deleted)`,
  followLimitReached: (followed: number, all: number) =>
    `Following ${followed} of ${all} containers. Narrow the selection to see the others.`,
} as const;
