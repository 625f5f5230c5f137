/** An app's setting `--memory`, as its pods show it. See "Memory and CPU" in apps/model/settings/DESIGN.md. */

/**
 * On a pod: the containers, separated by commas, whose `resources.limits.memory` comes from `--memory`. They may swap:
 * the limit bounds memory and swap together in cgroups v1, and each of them in cgroups v2.
 */
export const memorySettingAnnotation = "wherry.io/memory-setting";

interface Annotated {
  readonly metadata?: { readonly annotations?: Readonly<Record<string, string>> | null | undefined } | undefined;
}

/** `pod` can also be a pod template. */
export const hasMemorySetting = (pod: Annotated, container: string): boolean =>
  pod.metadata?.annotations?.[memorySettingAnnotation]?.split(",").includes(container) === true;
