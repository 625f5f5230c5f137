/** Converts a Compose service's `configs` and `secrets` to mounts. */

import type { ConfigOrSecretRef } from "../project/service_spec.ts";
import type { ConversionContext } from "../service/context.ts";
import { warnIfUsesDockerDns } from "../service/docker_dns.ts";
import { filesToSecret } from "../service/files_as_objects.ts";
import { ComposeError } from "../syntax/compose_error.ts";
import type { YamlMapping } from "../syntax/short_syntax.ts";
import { mountBind, placeOf } from "./binds.ts";
import type { MountCollector } from "./collected.ts";
import { explicitNameOrKey, isExternal, pathIdentity, uniqueObjectName } from "./identity.ts";

/** Mounts a config or a secret at its target path in the container. */
export async function mountConfigOrSecret(
  context: ConversionContext,
  collector: MountCollector,
  { service, kind: section }: { readonly service: string; readonly kind: "configs" | "secrets" },
  { source, target, mode, uid = "0", gid = "0" }: ConfigOrSecretRef,
): Promise<void> {
  const fieldPath = `${section}.${source}`;
  const definition = context.project[section][source];
  if (definition === undefined)
    throw ComposeError.at(`services.${service}.${section}`, `: ${fieldPath} is not declared`);
  const isSecret = section === "secrets";
  const path = target === undefined ? (isSecret ? `/run/secrets/${source}` : `/${source}`) : target;
  const mountPath = path.startsWith("/") ? path : isSecret ? `/run/secrets/${path}` : `/${path}`;
  const name = uniqueObjectName(context, section.slice(0, -1), explicitNameOrKey(definition, source));
  if (isExternal(definition)) {
    // For an external config or secret, the user creates the ConfigMap or Secret. Its data key must be the name that
    // the Compose file uses (the value of `source`).
    const volume = isSecret ? { secret: { secretName: name } } : { configMap: { name } };
    return collector.add(volume, { mountPath, subPath: source, readOnly: true });
  }
  const { file } = definition;
  const localContent = typeof file === "string" ? await context.directories.read(file) : undefined;
  const sourceFile =
    localContent?.kind === "file" && localContent.files !== "tooLarge" ? localContent.files[0] : undefined;
  const isWorldReadable = (bits: number) => (bits & 0o004) !== 0;
  // Docker Compose bind-mounts the original file, which preserves the file's owner and mode. Wherry normally mounts a
  // root-owned copy from a Secret. It prefers the original file in two cases:
  // - The file cannot be copied.
  // - The file is not world-readable, so its owner matters, and the pod runs only on this node.
  const needsOriginal =
    localContent !== undefined &&
    (sourceFile === undefined ||
      (!isWorldReadable(sourceFile.mode) && !collector.mayRunOnOtherNodes && !context.failsOver));
  if (typeof file === "string" && needsOriginal && placeOf(localContent, file, await context.directories.nodeName())) {
    const names = { service, name: context.objectNames.get(service) ?? service };
    const volume = { type: "bind", source: file, target: mountPath, read_only: true } as const;
    return mountBind(context, collector, names, volume, { mountPath, readOnly: true });
  }
  if (typeof file === "string")
    collector.recordMount({ type: "bind", target: mountPath }, pathIdentity(context, file), { type: "copy" });
  if (localContent?.files === "tooLarge")
    throw ComposeError.at(fieldPath, `: ${String(file)} is too large to copy to the cluster`);
  const content = sourceFile?.bytes ?? inlineContent(context, definition, fieldPath);
  warnIfUsesDockerDns(context, fieldPath, content);
  const fileMode = sourceFile?.mode ?? mode ?? 0o444;
  const hasSpecificOwner = sourceFile !== undefined || uid !== "0" || gid !== "0";
  const keepsMode = isWorldReadable(fileMode) || !hasSpecificOwner;
  if (!keepsMode || (sourceFile === undefined && hasSpecificOwner))
    context.note`ConfigOwnedByRoot: services.${service}.${section}: ${source} is owned by root and readable by all users of the container`;
  if (sourceFile === undefined)
    context.note`ConfigReadOnly: services.${service}.${section}: unlike with Compose, ${source} is read-only`;
  // The suffix keeps a config apart from a secret of the same name.
  const secretName = isSecret ? name : `${name}.config`;
  const copy = filesToSecret(
    context,
    { name: secretName, volumeName: collector.nextVolumeName(), isPrivate: isSecret, keepsMode },
    [{ path: "", mode: fileMode, bytes: content }],
  );
  await collector.mountCopiedFiles(copy, mountPath);
}

function inlineContent(
  { project }: ConversionContext,
  { file, environment, content }: YamlMapping,
  fieldPath: string,
): Uint8Array {
  if (typeof content === "string") return Buffer.from(content);
  if (typeof environment !== "string") throw ComposeError.at(fieldPath, `: file ${String(file)} does not exist`);
  const value = project.environment[environment];
  if (value === undefined) throw ComposeError.at(fieldPath, `: the variable ${environment} is not set`);
  return Buffer.from(value);
}
