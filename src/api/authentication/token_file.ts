import { type StaticToken, staticToken } from "./bearer_tokens.ts";

/**
 * Thrown for an invalid line in the token file. The message never quotes the line, because the line may contain a
 * token.
 */
export class TokenFileError extends Error {
  override readonly name = "TokenFileError";
}

/** A quoted or unquoted CSV field, and the separator after it. */
const fieldPattern = /(?:"((?:[^"]|"")*)"|([^",]*))(,|$)/y;

/**
 * Parses kube-apiserver's --token-auth-file format: lines of `token,user,uid,"group1,group2"`, where the groups are
 * optional. Throws TokenFileError.
 */
export function parseTokenFile(text: string): StaticToken[] {
  return text.split(/\r?\n/).flatMap((line, at) => {
    if (line.trim() === "" || line.startsWith("#")) return [];
    const [token = "", name = "", uid = "", groups = ""] = fieldsOf(line, at + 1);
    if (token.length < 16) throw new TokenFileError(`line ${at + 1}: a token must have at least 16 characters`);
    if (name === "") throw new TokenFileError(`line ${at + 1}: the username is missing`);
    const list = groups.split(",").filter((group) => group !== "");
    return [staticToken(token, { name, groups: list, ...(uid === "" ? {} : { uid }) })];
  });
}

function fieldsOf(line: string, lineNumber: number): string[] {
  const fields: string[] = [];
  fieldPattern.lastIndex = 0;
  for (let more = true; more;) {
    const match = fieldPattern.exec(line);
    if (match === null) throw new TokenFileError(`line ${lineNumber}: expected token,user,uid,"group1,group2"`);
    fields.push((match[1]?.replaceAll('""', '"') ?? match[2] ?? "").trim());
    more = match[3] === ",";
  }
  return fields;
}
