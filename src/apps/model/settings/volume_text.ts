/** Converts between the `volumes` setting and the text of `docker run -v`. The web console imports this file. */

/** Parses "SOURCE:/PATH:MODE", "SOURCE:/PATH" or "/PATH". "/PATH-" removes the volume. */
export function parseVolumeText(text: string): [path: string, source: string | null] {
  const [first = "", path, ...mode] = text.split(":");
  const source = /^\.\.?\\/.test(first) ? first.replaceAll("\\", "/") : first;
  if (path !== undefined) return [path, [source, ...mode].join(":")];
  return first.endsWith("-") ? [first.slice(0, -1), null] : [first, ""];
}

export const volumeText = ([path, source]: readonly [string, string]): string =>
  source ? source.replace(/:|$/, (colon) => `:${path}${colon}`) : path;
