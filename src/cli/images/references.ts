/** Normalizes an image reference, so that "nginx" and "docker.io/library/nginx:latest" compare equal. */
export function normalizeReference(image: string): string {
  const shortName = image.replace(/^(?:index\.)?docker\.io\//, "").replace(/^library\//, "");
  const lastSegment = shortName.slice(shortName.lastIndexOf("/") + 1);
  return /[:@]/.test(lastSegment) ? shortName : `${shortName}:latest`;
}

export const isSameImage = (first: string, second: string) => normalizeReference(first) === normalizeReference(second);
