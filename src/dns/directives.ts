/** The syntax of a Corefile: lines of words, quoted strings, comments and nested blocks. */
import { parseCidr } from "../lib/ip.ts";
import { isValidName, normalizeDomainName } from "./domain_name.ts";

export interface Directive {
  readonly words: readonly string[];
  readonly block: readonly Directive[];
}

/** A directive that is invalid or not supported. The message is shown to the user. */
export class DirectiveError extends Error {
  override readonly name = "DirectiveError";
}

/**
 * The maximum nesting depth of blocks. Deeper braces are parsed as ordinary tokens. CoreDNS needs only three levels:
 * server, plugin and option.
 */
const maxDepth = 8;
const tokenPattern = /"((?:[^"\\]|\\[\s\S])*)"|#[^\n]*|\n|[^\s#]+/g;

/** Parses a Corefile. If braces or quotes are unbalanced, `problem` is set and the directives are a best guess. */
export function parseDirectives(text: string): { directives: Directive[]; problem: string | undefined } {
  const directives: Directive[] = [];
  const openBlocks = [directives];
  let words: string[] = [];
  let problem: string | undefined;
  const endLine = () => {
    if (words.length > 0) openBlocks.at(-1)?.push({ words, block: [] });
    words = [];
  };
  for (const [word, quoted] of text.matchAll(tokenPattern)) {
    if (quoted !== undefined) words.push(quoted.replaceAll('\\"', '"'));
    else if (word === "\n") endLine();
    else if (word === "{" && openBlocks.length < maxDepth) {
      // The brace may be on a line of its own. The block then belongs to the directive on the previous line.
      const previous = openBlocks.at(-1)?.at(-1);
      if (words.length === 0 && previous?.block.length === 0) words = [...(openBlocks.at(-1)?.pop()?.words ?? [])];
      const block: Directive[] = [];
      openBlocks.at(-1)?.push({ words, block });
      openBlocks.push(block);
      words = [];
    } else if (word === "}") {
      endLine();
      if (openBlocks.length > 1) openBlocks.pop();
      else problem ??= 'a "}" has no matching "{"';
    } else if (!word.startsWith("#")) {
      if (word.startsWith('"')) problem ??= "a quoted string is not closed";
      words.push(word);
    }
  }
  endLine();
  if (openBlocks.length > 1) problem ??= 'a "{" is not closed';
  return { directives, problem };
}

/**
 * Normalizes a zone: "Example.COM.:53" becomes "example.com", "10.1.0.0/16" becomes "1.10.in-addr.arpa", and "." is
 * unchanged. Throws DirectiveError for an invalid zone.
 */
export function zoneOf(word: string): string {
  const bareZone = word.replace(/^dns:\/\//i, "").replace(/:\d+$/, "");
  if (bareZone === "." || bareZone === "") return ".";
  const network = parseCidr(bareZone);
  if (network?.family === "IPv4" && network.length % 8 === 0)
    return [...bareZone.split(/[./]/, network.length / 8).reverse(), "in-addr.arpa"].join(".");
  if (network !== undefined)
    throw new DirectiveError(`write the network ${word} as reverse zones, such as 2.0.192.in-addr.arpa`);
  const zone = normalizeDomainName(bareZone);
  if (!isValidName(zone) || /[:(){}$]/.test(zone)) throw new DirectiveError(`"${word}" is not a domain name`);
  return zone;
}
