/**
 * An app that runs an image is a Dockerfile app with a Dockerfile of one FROM line, which is not built. The console
 * imports this file. See apps/load/DESIGN.md.
 */

/** Without this line, a Dockerfile is built even if it has only a FROM line, as it always was. */
const heading = "# Wherry runs this image as it is, and builds nothing.\n";
const path = "Dockerfile";

export const isImageReference = (text: string): boolean => /^\w[\w./:@-]{0,500}$/.test(text) && !text.includes("://");

/** The files of an app that runs `image`, which must be an image reference. */
export const imageAppFiles = (image: string) => ({
  files: [{ path, text: `${heading}FROM ${image}\n` }],
  paths: [path],
});

/** Returns undefined if the Dockerfile must be built. */
export function imageOfDockerfile(text: string): string | undefined {
  const image = text.startsWith(`${heading}FROM `) ? text.slice(`${heading}FROM `.length).trim() : "";
  return isImageReference(image) ? image : undefined;
}

/** Returns undefined unless the files are those of an app that runs an image. */
export const imageOfApp = (files: readonly { readonly path: string; readonly text?: string | undefined }[] = []) =>
  files.length === 1 && files[0]?.path === path ? imageOfDockerfile(files[0].text ?? "") : undefined;
