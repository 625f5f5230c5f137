/** Selects the services to build in an uploaded Compose project, and checks that builds use only the uploaded files. */
import { posix } from "node:path";
import type { ServiceBuild } from "../../compose/pods/service_builds.ts";
import type { Project } from "../../compose/project/project.ts";
import type { BuiltImages } from "../../compose/service/context.ts";
import { ComposeError } from "../../compose/syntax/compose_error.ts";
import { isLocalContext } from "../../compose/syntax/short_syntax.ts";
import type { DeployInput } from "../../model/deploy_input.ts";
import { toVirtualPath } from "./tree_files.ts";

/** Stands in for an image until it is built. No registry can serve this name. */
export const placeholderImage = "wherry.invalid/to-be-built";

/** Returns the image of each service that the cluster builds. An image that is not built yet gets a placeholder. */
export function imagesOrPlaceholders({ services }: Project, input: DeployInput): BuiltImages {
  const images = new Map(Object.entries(input.images ?? {}));
  return Object.fromEntries(
    Object.entries(services)
      // A service that has both `build` and `image` is built only if `buildsNamedImages` is set.
      .filter(([, { build, image }]) => build !== undefined && (!image || input.buildsNamedImages))
      .map(([service]) => [service, images.get(service) ?? { image: placeholderImage }]),
  );
}

/**
 * Makes a build's paths relative to the project's root directory. Throws ComposeError if a path is outside that
 * directory.
 */
export function withProjectRelativePaths({ service, image, build, secrets }: ServiceBuild): ServiceBuild {
  const relative = (key: string, path: string) => {
    const result = posix.relative(toVirtualPath(""), path);
    if (result.split("/")[0] !== "..") return result;
    const pathForMessage = result.startsWith("../../") ? path : result;
    throw ComposeError.at(
      `services.${service}.build.${key}`,
      `: ${pathForMessage} is outside the project's files. Use a relative path inside them`,
    );
  };
  const relativeContext = (key: string, source: string) => (isLocalContext(source) ? relative(key, source) : source);
  const context = relativeContext("context", build.context);
  const contexts = Object.entries(build.additional_contexts ?? {}).map(([name, source]) => [
    name,
    relativeContext(`additional_contexts.${name}`, source),
  ]);
  const dockerfile =
    build.dockerfile && isLocalContext(build.context)
      ? posix.relative(`/${context}`, `/${relative("dockerfile", posix.resolve(build.context, build.dockerfile))}`)
      : build.dockerfile;
  return {
    service,
    image,
    build: { ...build, context, dockerfile, additional_contexts: Object.fromEntries(contexts) },
    secrets: secrets.map((secret) =>
      "file" in secret ? { ...secret, file: relative("secrets", secret.file) } : secret,
    ),
  };
}
