/** Reads what an app's own Dockerfiles, commands and mounted files give away to visitors. See DESIGN.md. */

import { posix } from "node:path";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { decodeFile } from "../../../lib/user_files/decode.ts";
import { IgnoreRules } from "../../builds/context/dockerignore.ts";
import type { ServiceBuild } from "../../compose/pods/service_builds.ts";
import { objectName } from "../../compose/project/names.ts";
import type { Bundle } from "../../model/bundle.ts";
import { podVolumesOf, templateOf, type VolumeFields, volumeMountsOf } from "../../model/objects/fields.ts";
import { type Container, containersOf, findByKindAndName, isTopLevelWorkload } from "../../model/objects/workloads.ts";
import type { DebugRules } from "../../model/record/debug_rules.ts";
import { decodedDataOf, variablesOf } from "../../model/record/variables.ts";
import type { BuildFiles } from "../builds/files/build_files.ts";
import { dockerfilePath, localContextsOf } from "../builds/files/prepare.ts";
import { containerReader, editedText, type MountedFiles, type ReadText } from "./container_files.ts";
import { debugRulesOf } from "./frameworks.ts";
import { imageModelOf, unknownImage } from "./image_model.ts";
import { servedSecretsOf } from "./served_secrets.ts";
import { configurationOf, upstreamsIn } from "./web_server.ts";

export interface ProjectCode {
  readonly files: BuildFiles;
  /** Whether a file of a context stays out of the build. */
  isLeftOut?(absolutePath: string): boolean;
  /** Whether the owner has yet to say if a file enters the build. */
  isUndecided?(absolutePath: string): boolean;
}

export async function examineDebugging(
  bundle: Bundle,
  builds: readonly ServiceBuild[],
  code: ProjectCode,
): Promise<DebugRules> {
  const rules: DebugRules = {};
  for (const { object } of bundle.project === undefined ? [] : bundle.manifests.filter(isTopLevelWorkload))
    for (const container of containersOf(object)) {
      const name = String(container.name);
      if (!bundle.services.some((service) => service.name === name)) continue;
      const build = builds.find(({ service }) => objectName(service) === name)?.build;
      const built = build ? await builtImageOf(build, code) : { image: unknownImage, read: async () => undefined };
      if (built === undefined) continue;
      const { image } = built;
      const volumes = podVolumesOf(templateOf(object)?.spec);
      const mounts = mountsOf(bundle, container, volumes, code.files);
      const workingDirectory = String(container.workingDir ?? image.workingDirectory);
      const destinations = [
        ...mounts.map(({ path }) => path),
        ...image.steps.flatMap((one) => (one.type === "copy" ? one.to : [])),
      ];
      const directories = destinations.map((path) => (path.endsWith("/.env") ? posix.dirname(path) : path));
      const command = listAt(container, "command");
      const args = listAt(container, "args");
      const words =
        command.length > 0 ? [...command, ...args] : [...image.entrypoint, ...(args.length > 0 ? args : image.command)];
      const read = containerReader(image, built.read, mounts);
      const mountPaths = mounts.map(({ path }) => path);
      const configuration = await configurationOf(read, image, mountPaths);
      const upstreams = upstreamsIn(configuration).filter(({ host }) => host !== name);
      const commandLine = words.join(" ");
      const variables = variablesOf(container, bundle.namespace, bundle.manifests);
      const found = await debugRulesOf({
        read,
        workingDirectory,
        roots: [...new Set([workingDirectory, ...directories])],
        commandLine,
        isProxy: upstreams.length > 0 || (!build && /(^|\/)(nginx|caddy|httpd)(:|@|$)/.test(String(container.image))),
        imageVariables: image.environment,
        variables,
      });
      const servedSecrets = await servedSecretsOf({
        image: build ? image.base : String(container.image),
        commandLine,
        configuration,
        rootVariable: variables.get("APACHE_DOCUMENT_ROOT") ?? image.environment.APACHE_DOCUMENT_ROOT,
        mounts,
      });
      rules[name] = [
        ...found,
        ...(upstreams.length > 0 ? [{ upstreams }] : []),
        ...(servedSecrets.length > 0 ? [{ servedSecrets }] : []),
      ];
    }
  return rules;
}

/** A file that cannot be read shows nothing. If the build needs the file, the build reports the problem. */
async function readText(files: BuildFiles, path: string): Promise<string | undefined> {
  try {
    if ((await files.kindOf(path)) !== "file") return undefined;
    return decodeFile(await files.readFile(path)).replaceAll("\r", "");
  } catch {
    return undefined;
  }
}

/** Returns undefined for a generated image, which turns debugging off itself, and for a build that will fail. */
async function builtImageOf(build: ServiceBuild["build"], { files, isLeftOut, isUndecided }: ProjectCode) {
  const [context] = await localContextsOf(files, build).catch(() => []);
  if (context === undefined) return undefined;
  const dockerfile = build.dockerfile_inline ?? (await readText(files, await dockerfilePath(files, build))) ?? "";
  const ignored = new IgnoreRules(context.files.dockerignoreText);
  const read: ReadText = async (path) => {
    const file = posix.join(context.directory, path.slice(1));
    if (ignored.excludes(path.slice(1))) return undefined;
    if (isUndecided?.(posix.resolve("/", file))) return editedText;
    if (isLeftOut?.(posix.resolve("/", file))) return undefined;
    return readText(files, file);
  };
  return { image: imageModelOf(dockerfile, build.target, build.args ?? {}), read };
}

/** Returns the mounts of the project's files: those of a server's paths, and the copies in Secrets. */
function mountsOf(bundle: Bundle, container: Container, volumes: readonly VolumeFields[], files: BuildFiles) {
  return volumeMountsOf(container).flatMap((mount): MountedFiles | [] => {
    const path = String(mount.mountPath);
    const volume = volumes.find((one) => one.name === mount.name);
    const hostPath = volume?.hostPath?.path;
    if (typeof hostPath === "string") {
      // A mounted file exists on the server, even if it cannot be read from here.
      const read: ReadText = async (name) =>
        (await readText(files, posix.join(hostPath, name))) ?? (name === "" ? editedText : undefined);
      return { path, read };
    }
    const secretName = String(volume?.secret?.secretName);
    const secret = findByKindAndName(bundle.manifests, "Secret", bundle.namespace, secretName);
    if (secret === undefined) return [];
    const read: ReadText = async (name) => {
      const wanted = posix.join(String(mount.subPath ?? ""), name);
      const item = listAt(volume, "secret", "items").find((one) => fieldOf(one, "path") === wanted);
      const text = decodedDataOf(secret.object).get(String(fieldOf(item, "key") ?? wanted));
      return text && decodeFile(Buffer.from(text)).replaceAll("\r", "");
    };
    return { path, read };
  });
}
