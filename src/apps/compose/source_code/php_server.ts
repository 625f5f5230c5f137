/** Replaces a server that a generated PHP image lacks, or that suits only development, with its Apache. */

import { hasGeneratedHeading } from "./generated_dockerfile.ts";

const replacedServer =
  /(?:\$\(composer [^)]*\))?\S*heroku-php-(?:apache2|nginx)\b([^;&|]*)|\bphp (?:\.\/)?artisan serve\b[^;&|]*/;

/** The script in a generated PHP image that serves a directory. Users name it in --start-command. */
export const apacheProgram = "start-apache";

/** Where the generated Dockerfile installs that script. */
export const apacheProgramPath = `/usr/local/bin/${apacheProgram}`;

/** Whether the image has that script. Its language cannot tell, because the owner may have edited the Dockerfile. */
export const hasApacheProgram = (dockerfile: string): boolean =>
  hasGeneratedHeading(dockerfile) && dockerfile.includes(apacheProgram);

/** `replaced` is that server with its arguments. */
export function withApache(given: string): { command: string; replaced: string | undefined } {
  const [replaced, herokuArguments] = replacedServer.exec(given) ?? [];
  const herokuRoot = herokuArguments?.replace(/\s-[CcFilp]\s+\S+|\s-\S+|["']/g, "").trim();
  const apache = `${apacheProgram} ${herokuRoot === undefined ? "public" : herokuRoot || "."} `;
  return { command: given.replace(replacedServer, () => apache).trim(), replaced };
}
