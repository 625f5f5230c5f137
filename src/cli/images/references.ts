/** Normalizes an image reference, so that "nginx" and "docker.io/library/nginx:latest" compare equal. */
export function normalizeReference(image: string): string {
  const plain = image.replace(/^(?:index\.)?docker\.io\//, "").replace(/^library\//, "");
  const last = plain.slice(plain.lastIndexOf("/") + 1);
  return /[:@]/.test(last) ? plain : `${plain}:latest`;
}

export const sameImage = (first: string, second: string) => normalizeReference(first) === normalizeReference(second);
