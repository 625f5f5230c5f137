/** Parses an app's Compose files or its Dockerfile. Every entry point uses this, with its own access to the files. */

import { type DockerfileApp, dockerfileProject } from "../../compose/dockerfile_app.ts";
import { templateFileOf } from "../../compose/project/header.ts";
import { type Project, type ProjectOptions, readProject, type Source } from "../../compose/project/project.ts";
import { everyDomain, parseDomainText, withService } from "../../compose/syntax/domain_text.ts";
import type { DeployInput } from "../../model/deploy_input.ts";
import type { ConversionSettings } from "../../model/settings/schema.ts";

/** Where an app's files are: on a disk, or in a tree in memory. */
export interface AppFiles extends Pick<ProjectOptions, "files" | "environment" | "directory" | "envFiles"> {
  /** The Compose files, or the Dockerfile. */
  readonly sources: readonly Source[];
  /** Set for a Dockerfile app. Its settings' paths are relative to `root`. */
  readonly dockerfileApp?:
    | Pick<DockerfileApp, "root" | "hasEnvFile" | "hasArtisan" | "procfileText" | "notes">
    | undefined;
}

export type ProjectChoices = Omit<ConversionSettings, "files"> & Pick<DeployInput, "images" | "earlier">;

/** The main domain, with the service that it stays with. */
export const mainHostOf = ({ host, hostService }: Pick<ProjectChoices, "host" | "hostService"> = {}) =>
  host && withService(host, hostService);

/** The env files that replace .env, or undefined if .env is read. */
export const envFilesOf = (
  { envFiles }: Pick<AppFiles, "envFiles">,
  settings: Pick<ProjectChoices, "ignoresDotEnv"> | undefined,
) => envFiles ?? (settings?.ignoresDotEnv ? [] : undefined);

/** Whether the host has HTTPS even under an address domain, because of a login (../login_over_https.ts). */
export function needsHttps(
  { passwords = {}, httpsRedirect }: ProjectChoices,
  isTemplate: boolean,
  host: string,
): boolean {
  return [everyDomain, host].some((key) => Object.hasOwn(passwords, key)) || (isTemplate && httpsRedirect !== "off");
}

/** Without `name`, the Compose files or their directory name the project. Throws ComposeError. */
export function readAppProject(app: AppFiles, name: string | undefined, choices: ProjectChoices): Promise<Project> {
  const { sources, dockerfileApp, files, directory } = app;
  const [dockerfile] = sources;
  if (dockerfileApp && dockerfile)
    return dockerfileProject({ ...choices, ...dockerfileApp, name: name ?? "", dockerfile });
  const isTemplate = templateFileOf(sources) !== undefined;
  return readProject(sources, {
    // A saved variable outranks the shell and .env, because those often hold a developer's local values.
    environment: { ...app.environment, ...choices.variables, ...(name && { COMPOSE_PROJECT_NAME: name }) },
    envFiles: envFilesOf(app, choices),
    profiles: choices.profiles ?? [],
    host: mainHostOf(choices),
    tls: needsHttps(choices, isTemplate, parseDomainText(choices.host ?? "").host) ? "internal" : choices.tls,
    directory,
    files,
  });
}
