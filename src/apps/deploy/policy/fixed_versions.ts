/** The console loads this file, so it must not import the Compose converter. */
import { builtImagePrefix } from "../../../wherry_api/deploy/built_images.ts";

/** Returns a clause about the references that name one version, or undefined if there is none. */
export function fixedVersionsText(images: readonly string[]): string | undefined {
  // PostgreSQL's full versions have two numbers.
  const isFixed = (image: string) => /@|:[^/]*\d+\.\d+\.\d+[^/]*$|(^|\/)postgres:\d\d\.\d/.test(image);
  const fixed = [...new Set(images.filter((image) => !image.startsWith(builtImagePrefix) && isFixed(image)))];
  const names = fixed.map((image) => image.replace(/(@\w+:\w{12})\w+/, "$1"));
  return names.length === 0 ? undefined : `fixed to one version, so newer ones are not found: ${names.join(", ")}`;
}
