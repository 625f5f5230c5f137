/** Finds a password in a variable's value or in a file. Pure. */

/** A shorter password, such as "postgres", may also be the name of a user, a host or a database. */
const minUniqueLength = 16;

const settingName = "(?:[Pp]ass(?:wor|w)d|PASS(?:WOR|W)D|_PASS|[Pp]wd|PWD)";
/** As in `password=x`, `password: x`, `"password": "x"`, `'password' => 'x'` and `define('DB_PASSWORD', 'x')`. */
const assignment = `(?:["']?[ \\t]*(?:=>|[:=])[ \\t]*["']?|["'],[ \\t]*["'])`;

const escapeRegExp = (text: string) => text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");

interface Context {
  /** The words after which the app is known to have the password. */
  readonly prefixes?: readonly string[];
  /** For an argument, the one before it. It is only read. */
  readonly before?: string | undefined;
}

/** Replaces the password within a text or a command: in a URL or a setting, after a prefix, or anywhere if long. */
export function replaceWithin(text: string, old: string, password: string, context: Context = {}): string {
  const { prefixes = [], before = "" } = context;
  if (before + text === old) return text;
  if (old.length >= minUniqueLength) return text.replaceAll(old, () => password);
  const escaped = escapeRegExp(old);
  const patterns = [
    `(?<=:)${escaped}(?=@)`,
    `(?<=${settingName}${assignment})${escaped}(?=["';&,}\\s]|$)`,
    ...prefixes.map((prefix) => `(?<=(?:^|[\\s"'])${escapeRegExp(prefix)})${escaped}(?![\\w-])`),
  ];
  const replace = (found: string, index: number) => (index < before.length ? found : password);
  return (before + text).replace(new RegExp(patterns.join("|"), "g"), replace).slice(before.length);
}

/** Whether the variable or file `name` still has the password. */
export const hasPassword = (name: string, text: string, password: string): boolean =>
  text.trimEnd() === password
    ? password.length >= minUniqueLength || /PASS|PWD/i.test(name)
    : replaceWithin(text, password, "") !== text;

/** Whether the password stands in a URL, and has a character that a URL would have to escape. */
export const breaksUrl = (text: string, password: string): boolean =>
  !/^[\w.~-]+$/.test(password) &&
  text !== password &&
  (text.includes(`:${password}@`) || (/^[\w:+.-]+:\/\//.test(text) && text.includes(`=${password}`)));
