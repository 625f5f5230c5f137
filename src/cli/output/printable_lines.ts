/** Makes another program's text safe for a terminal. */

import { printable } from "./table.ts";

/** Removes control characters from each line, because text from a repository is untrusted. */
export const printableLines = (text: string): string => text.split("\n").map(printable).join("\n");
