import { homedir } from "node:os";
import { join } from "node:path";

/** Holds the programs that tests and generators download or build, and is shared by all clones. */
export const cacheDirectory = process.env.WHERRY_CACHE ?? join(homedir(), ".cache", "wherry");
