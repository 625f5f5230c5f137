/** Replaces a server that a generated PHP image lacks, or that suits only development, with its Apache. */

const replacedServer =
  /(?:\$\(composer [^)]*\))?\S*heroku-php-(?:apache2|nginx)\b([^;&|]*)|\bphp (?:\.\/)?artisan serve\b[^;&|]*/;

/** `replaced` is that server with its arguments. */
export function withApache(given: string): { command: string; replaced: string | undefined } {
  const [replaced, herokuArguments] = replacedServer.exec(given) ?? [];
  const herokuRoot = herokuArguments?.replace(/\s-[CcFilp]\s+\S+|\s-\S+|["']/g, "").trim();
  const apache = `start-apache ${herokuRoot === undefined ? "public" : herokuRoot || "."} `;
  return { command: given.replace(replacedServer, () => apache).trim(), replaced };
}
