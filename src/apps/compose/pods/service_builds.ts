/** Lists the images that a project builds, and assigns the built images to its services. */

import type { Project } from "../project/project.ts";
import type { ServiceSpec } from "../project/service_spec.ts";
import type { BuiltImages, ConversionContext } from "../service/context.ts";
import { lookUp } from "../syntax/interpolation.ts";
import { imageOf } from "./container.ts";

export type BuildSecret =
  | { readonly id: string; readonly file: string }
  | { readonly id: string; readonly value: string }
  | { readonly id: string; readonly problem: string };

export interface ServiceBuild {
  /** The service's name in the Compose file. */
  readonly service: string;
  /** The tag that Docker Compose would give the image. */
  readonly image: string;
  /** The service's `build` section. Arguments without a value have been filled in from the project's variables. */
  readonly build: NonNullable<ServiceSpec["build"]>;
  readonly secrets: readonly BuildSecret[];
}

export function serviceBuilds({ project, specs }: Pick<ConversionContext, "project" | "specs">): ServiceBuild[] {
  return [...specs].flatMap(([service, spec]) => {
    const { build } = spec;
    if (build === undefined) return [];
    const args = Object.entries(build.args ?? {})
      .map(([name, value]) => [name, value ?? lookUp(project.environment, name)])
      .filter(([, value]) => value !== undefined);
    return {
      service,
      image: imageOf({ project }, service, spec),
      build: { ...build, args: Object.fromEntries(args) },
      secrets: (build.secrets ?? []).map(({ source, target }) => resolveBuildSecret(project, source, target ?? source)),
    };
  });
}

/**
 * Resolves a build secret. If the secret is unusable, returns the problem instead of throwing, because a deploy that
 * builds nothing does not need the secret.
 */
function resolveBuildSecret(project: Project, name: string, id: string): BuildSecret {
  const { file, environment: variable } = project.secrets[name] ?? {};
  if (typeof file === "string") return { id, file };
  if (typeof variable !== "string") return { id, problem: `declare secrets.${name} with file or environment` };
  const value = lookUp(project.environment, variable);
  return value === undefined ? { id, problem: `set the variable ${variable} for secrets.${name}` } : { id, value };
}

/**
 * Removes the default registry and tag, so that equivalent image names compare equal. For example,
 * "docker.io/library/shop:latest" becomes "shop".
 */
export const shortImageName = (image: string): string =>
  image.replace(/^docker\.io\/(library\/)?/, "").replace(/:latest$/, "");

/**
 * Returns the built image of each service. A service without `build` also gets a built image if its `image` is the tag
 * that another service builds.
 */
export function assignBuiltImages(
  { project, specs }: Pick<ConversionContext, "project" | "specs">,
  images: BuiltImages,
): ConversionContext["builtImages"] {
  const byService = new Map(Object.entries(images));
  const byTag = new Map(
    serviceBuilds({ project, specs }).map(({ service, image }) => [shortImageName(image), byService.get(service)]),
  );
  for (const [service, { image, build }] of specs) {
    const builtImage = build === undefined && image !== undefined ? byTag.get(shortImageName(image)) : undefined;
    if (builtImage !== undefined) byService.set(service, builtImage);
  }
  return byService;
}
