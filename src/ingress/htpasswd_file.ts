/** The format of htpasswd files and of their password hashes. */

export type HashScheme = "bcrypt" | "md5" | "sha256" | "sha512" | "des" | "sha1" | "saltedSha1" | "plain";

const formats: readonly (readonly [HashScheme, RegExp])[] = [
  ["bcrypt", /^\$2[aby]\$(0[4-9]|[1-3]\d)\$[./A-Za-z\d]{53}$/],
  ["md5", /^\$(apr1|1)\$[^$]{0,8}\$[./A-Za-z\d]{22}$/],
  ["sha256", /^\$5\$(rounds=\d+\$)?[^$]{0,16}\$[./A-Za-z\d]{43}$/],
  ["sha512", /^\$6\$(rounds=\d+\$)?[^$]{0,16}\$[./A-Za-z\d]{86}$/],
  ["des", /^[./A-Za-z\d]{13}$/],
  ["sha1", /^\{SHA\}[+/A-Za-z\d]{27}=$/],
  ["saltedSha1", /^\{SSHA\}[+/A-Za-z\d]{27,}={0,2}$/],
  ["plain", /^\{PLAIN\}/],
];

/**
 * The limits on hashing work. At these limits, checking one password takes several seconds. 17 is also the highest
 * bcrypt cost that htpasswd accepts.
 */
const maxBcryptCost = 17;
const maxShaRounds = 1_000_000;

/** Returns the scheme of a hash, or the reason why the hash is unusable. The reason never contains the hash. */
export function detectHashScheme(hash: string): HashScheme | { readonly problem: string } {
  const [scheme] = formats.find(([, format]) => format.test(hash)) ?? [];
  if (scheme === undefined) {
    const [prefix] = /^(\$\w{1,8}\$|\{[A-Z\d-]{1,12}\})/.exec(hash) ?? [];
    return {
      problem: prefix === undefined ? "plain text or an unknown scheme" : `an unsupported or malformed ${prefix} hash`,
    };
  }
  if (scheme === "bcrypt" && Number(hash.slice(4, 6)) > maxBcryptCost)
    return { problem: `a bcrypt hash with a cost above ${maxBcryptCost}` };
  if (Number(/^\$[56]\$rounds=(\d+)/.exec(hash)?.[1] ?? 0) > maxShaRounds)
    return { problem: `a ${hash.slice(0, 3)} hash with more than ${maxShaRounds} rounds` };
  return scheme;
}

/** Returns the user entries of an htpasswd file, without comments and blank lines. */
export function htpasswdLines(text: string): string[] {
  return text.split(/\r\n?|\n/).filter((line) => line.includes(":") && !line.startsWith("#"));
}

/**
 * Returns the password hashes by user name. A line is "user:hash" or "user:hash:comment". If a user has several lines,
 * the first line wins.
 */
export function hashesByUser(lines: readonly string[]): Map<string, string> {
  const hashes = new Map<string, string>();
  for (const line of lines) {
    const [user = "", hash = ""] = line.split(":");
    if (user !== "" && !hashes.has(user)) hashes.set(user, hash.startsWith("{PLAIN}") ? hash : hash.trim());
  }
  return hashes;
}
