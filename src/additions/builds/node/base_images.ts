/** Selects the node's images that are copied into a builder. Pure. */
import { normalizedTag } from "../../../node/images/exchange.ts";
import { builtImagePrefix } from "../image_name.ts";
import type { BuildSpec } from "../protocol.ts";

const maxImages = 32;
/** Matches the word after `FROM`, `from=`, `syntax=` or `ARG NAME=`. */
const imageMentionPattern =
  /(?:^[ \t]*FROM[ \t]+(?:--\S+[ \t]+)?|^[ \t]*ARG[ \t]+\w+=["']?|\bfrom=|\bsyntax ?= ?)([\w.:/@-]+)/gim;

/** Returns the words that may be image references. This is a text search, not a parser, so it can miss one. */
export function imageMentions({ dockerfile, args, contexts }: BuildSpec): string[] {
  const words = [
    ...[...dockerfile.replace(/^\uFEFF/, "").matchAll(imageMentionPattern)].map(([, word = ""]) => word),
    ...contexts.flatMap(({ image }) => image ?? []),
    ...Object.values(args),
  ];
  return [...new Set(words)].filter((word) => word.length < 512);
}

/**
 * Returns the names that the build may use as images, except for other namespaces' builds. If a name is missing,
 * BuildKit pulls that image from its registry.
 */
export function mentionedImages(spec: BuildSpec, namespace: string): string[] {
  const names = imageMentions(spec).flatMap((word) => normalizedTag(word) ?? []);
  const isAllowed = (name: string) =>
    !name.startsWith(builtImagePrefix) || name.startsWith(`${builtImagePrefix}${namespace}/`);
  return [...new Set(names)].filter(isAllowed).slice(0, maxImages);
}
