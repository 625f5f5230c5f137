/** Finds a password in a variable's value or in a file. Pure. */

/** A shorter password, such as "postgres", may also be the name of a user, a host or a database. */
const minUniqueLength = 16;

const settingName = "(?:[Pp]ass(?:wor|w)d|PASS(?:WOR|W)D|_PASS|[Pp]wd|PWD)";
/** As in `password=x`, `password: x`, `"password": "x"`, `'password' => 'x'` and `define('DB_PASSWORD', 'x')`. */
const assignment = `(?:["']?[ \\t]*(?:=>|[:=])[ \\t]*["']?|["'],[ \\t]*["'])`;

/** Replaces the password within a longer text: in a URL, in a setting, or anywhere if it is long. */
export function replaceWithin(text: string, old: string, password: string): string {
  if (text === old) return text;
  if (old.length >= minUniqueLength) return text.replaceAll(old, () => password);
  const escaped = old.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
  const inUrl = `(?<=:)${escaped}(?=@)`;
  const inSetting = `(?<=${settingName}${assignment})${escaped}(?=["';&,}\\s]|$)`;
  return text.replace(new RegExp(`${inUrl}|${inSetting}`, "g"), () => password);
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
