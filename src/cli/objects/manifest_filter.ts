/** The -l flag of the commands that read manifests. */
import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import type { Manifest } from "../../additions/deploy/manifest.ts";
import { describeError } from "../../env/log.ts";
import { matchesLabels, parseLabelSelector } from "../../kinds/meta/label_selector.ts";

/** A selector without requirements becomes "". */
export const manifestSelectorOption = new Option(
  "-l, --selector <query>",
  "Use only the objects with these labels, such as app=web,tier!=test",
).argParser((text: string): string => {
  try {
    return parseLabelSelector(text).length === 0 ? "" : text;
  } catch (error) {
    throw new InvalidArgumentError(`It must be a label selector: ${describeError(error)}.`);
  }
});

export function filterManifests(manifests: readonly Manifest[], selector: string): Manifest[] {
  const requirements = parseLabelSelector(selector);
  return manifests.filter(({ object }) => matchesLabels(requirements, object.metadata?.labels ?? undefined));
}
