import { readAnyList } from "../../client/rest/object.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import type { Cli } from "../cli.ts";
import type { ComposeOptions } from "../compose/given_files.ts";
import { UsageError } from "../errors.ts";
import { filterManifests, validateLabelsAndAnnotations } from "./manifest_filter.ts";
import { readManifests } from "./manifests.ts";
import { parseTargets } from "./resource_args.ts";

export interface SelectedObject {
  readonly kind: AnyKind;
  readonly namespace: string | undefined;
  readonly name: string;
}

export interface SelectionFlags {
  readonly filename?: readonly string[] | undefined;
  readonly recursive?: true | undefined;
  readonly all?: true | undefined;
  readonly allNamespaces?: true | undefined;
  readonly selector?: string | undefined;
  readonly fieldSelector?: string | undefined;
  readonly compose?: ComposeOptions | undefined;
  /**
   * If true, an empty selector (-l "") selects all objects of the type. By default, an empty selector is treated as
   * missing.
   */
  readonly emptySelectorMatchesAll?: true | undefined;
}

/** Returns the objects that a mutating command acts on. They are selected by name, by -f, by --all or by a selector. */
export async function selectObjects(
  cli: Cli,
  args: readonly string[],
  verb: string,
  flags: SelectionFlags,
): Promise<SelectedObject[]> {
  // Parse the arguments before connecting, so that a typo is reported even if there is no kubeconfig.
  const targets = flags.filename === undefined ? parseTargets(cli.kinds, args, verb) : [];
  const { api, namespace } = await cli.session();
  // Treat an empty selector as missing, so that -l "$LABELS" with an unset variable does not select every object.
  const [labelSelector, fieldSelector] = [flags.selector, flags.fieldSelector].map((text) => text?.trim() || undefined);
  if (flags.filename !== undefined) {
    if (args.length > 0) throw new UsageError(`wherry ${verb} takes objects from -f or by name, not both`);
    if (fieldSelector)
      throw new UsageError(`--field-selector cannot be used with -f: select the objects by type, or use -l`);
    const options = { recursive: flags.recursive === true, namespace, compose: flags.compose };
    const manifests = await readManifests(cli, flags.filename, options);
    if (labelSelector === undefined) return manifests;
    for (const manifest of manifests) validateLabelsAndAnnotations(manifest);
    return filterManifests(manifests, labelSelector);
  }
  if (flags.all === true && labelSelector)
    throw new UsageError(`--all and -l ${flags.selector} cannot be used together`);
  const selected: SelectedObject[] = [];
  const hasSelectorOrAllFlag = flags.all === true || (labelSelector ?? fieldSelector) !== undefined;
  const acceptsEmptySelector =
    flags.emptySelectorMatchesAll === true && (flags.selector ?? flags.fieldSelector) !== undefined;
  for (const { kind, names } of targets) {
    const scope = !kind.namespaced || flags.allNamespaces === true ? undefined : namespace;
    if (names.length > 0) {
      if (hasSelectorOrAllFlag) throw new UsageError("name cannot be provided when a selector is specified");
      if (kind.namespaced && scope === undefined)
        throw new UsageError("a resource cannot be retrieved by name across all namespaces");
      for (const name of names) selected.push({ kind, namespace: scope, name });
      continue;
    }
    if (!hasSelectorOrAllFlag && !acceptsEmptySelector)
      throw new UsageError(
        `resource(s) were provided, but no name was specified: name them, or use --all or -l LABELS`,
      );
    const { items } = await readAnyList(api, kind, scope, { labelSelector, fieldSelector });
    for (const { metadata } of items)
      selected.push({
        kind,
        namespace: kind.namespaced ? (metadata?.namespace ?? scope) : undefined,
        name: metadata?.name ?? "",
      });
  }
  return selected;
}
