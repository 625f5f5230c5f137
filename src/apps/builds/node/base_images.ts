/**
 * Finds the base images that a build may need, so that the node can copy them into the builder container. This module
 * does no I/O.
 */
import { normalizedTag } from "../../../node/images/exchange.ts";
import { builtImagePrefix } from "../image_name.ts";
import type { BuildSpec } from "../protocol.ts";

const maxImages = 32;
const maxWordLength = 511;
/** Matches the word after `FROM`, `from=`, `syntax=` or `ARG NAME=`. */
const imageMentionPattern =
  /(?:^[ \t]*FROM[ \t]+(?:--\S+[ \t]+)?|^[ \t]*ARG[ \t]+\w+=|\bfrom=|\bsyntax ?= ?)["']?([\w.:/@{}$-]+)/gim;
const argumentPattern = /^[ \t]*ARG[ \t]+(\w+)(?:=["']?([\w.:/@{}$-]*))?/gim;

/** Replaces `$NAME`, `${NAME}` and `${NAME:-DEFAULT}`. Returns "" for text that is too long for an image's name. */
function expand(word: string, variables: ReadonlyMap<string, string>): string {
  if (word.length > maxWordLength) return "";
  const expanded = word.replace(
    /\$(\w+)|\$\{(\w+)(?::-([^}]*))?\}/g,
    (_, bareName: string | undefined, name: string, fallback = "") => variables.get(bareName ?? name) || fallback,
  );
  return expanded.length > maxWordLength ? "" : expanded;
}

/**
 * Returns the values of the `ARG`s that are declared before the first `FROM`. Only these can be used in `FROM` lines.
 */
function globalBuildArgs(dockerfile: string, args: BuildSpec["args"]): Map<string, string> {
  const [preamble = ""] = dockerfile.split(/^[ \t]*FROM[ \t]/im, 1);
  const overrides = new Map(Object.entries(args));
  const variables = new Map<string, string>();
  for (const [, name = "", value = ""] of preamble.matchAll(argumentPattern))
    variables.set(name, overrides.get(name)?.slice(0, maxWordLength) ?? expand(value, variables));
  return variables;
}

/** Returns the words that may be image references. This is a text search, not a parser, so it can miss a reference. */
export function possibleImageReferences({ dockerfile, args, contexts }: BuildSpec): string[] {
  const text = dockerfile.trimStart();
  const variables = globalBuildArgs(text, args);
  const words = [
    ...[...text.matchAll(imageMentionPattern)].map(([, word = ""]) => expand(word, variables)),
    ...contexts.flatMap(({ image }) => image ?? []),
    ...Object.values(args),
  ];
  return [...new Set(words)].filter((word) => word !== "" && word.length <= maxWordLength);
}

/**
 * Returns the normalized names of the images to copy into the builder. Images that were built in other namespaces are
 * excluded. If this list misses a base image, BuildKit pulls that image from its registry.
 */
export function baseImagesToCopy(spec: BuildSpec, namespace: string): string[] {
  const names = possibleImageReferences(spec).flatMap((word) => normalizedTag(word) ?? []);
  const isAllowed = (name: string) =>
    !name.startsWith(builtImagePrefix) || name.startsWith(`${builtImagePrefix}${namespace}/`);
  return [...new Set(names)].filter(isAllowed).slice(0, maxImages);
}
