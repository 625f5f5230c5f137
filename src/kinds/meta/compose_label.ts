/** The Compose project that an object belongs to. It has its own file so that the console loads nothing else. */
export const composeProjectLabel = "compose.wherry.io/project";
