/** Code that serves an earlier version of Wherry must name that version, so that a later release can delete it. */
import { isTest, lineAt, type SourceFile, type Violation } from "./source.ts";

const vagueTerm =
  /\blegacy\b|\b(earlier|older) (Wherry|releases?|versions?|servers?|clients?|leaders?|agents?|nodes?|CLIs?)\b(?!-)/i;
const versionNumber = /\b\d+\.\d+\.\d+\b/;
/** These have legacy features and older versions of their own. An app has releases, whereas Wherry has versions. */
const otherSubject = /Kubernetes|kubectl|iptables|Docker|restic|etcd|\b(app|source)'s (\w+ )?(earlier|older)\b/i;
/** Each entry of this table has its version as a value. */
const tableOfVersions = "src/client/stored_formats.ts";

export function checkEarlierVersions({ path, text, code }: SourceFile): Violation[] {
  if (isTest(path) || path.startsWith("src/sim/") || path === tableOfVersions) return [];
  const comments = [...text.matchAll(/\/\*[\s\S]*?\*\/|\/\/.*(\n *\/\/.*)*/g)].filter(
    ({ index }) => code[index] === " ",
  );
  return comments.flatMap(({ 0: comment, index }) => {
    const prose = comment
      .replace(/`[^`]*`/g, (span) => (otherSubject.test(span) ? span : ""))
      .replace(/\s*\n\s*(\*|\/\/)?\s*/g, " ");
    if (versionNumber.test(prose)) return [];
    const sentences = prose.split(/(?<=\.) /).filter((sentence) => !otherSubject.test(sentence));
    const term = vagueTerm.exec(sentences.join(" "))?.[0];
    if (term === undefined) return [];
    const rule = `"${term}" names no version: write "before 0.6.0" or the like, or delete the code if no stored data needs it`;
    return [{ file: path, line: lineAt(text, index), rule }];
  });
}
