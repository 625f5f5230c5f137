/** Collects the files and values that a project's conversion has used on this host, for the release to store. */

import { posix } from "node:path";
import { variableAliasesIn } from "../../apps/compose/project/coolify.ts";
import { mainDomainVariables } from "../../apps/compose/project/main_domain.ts";
import type { Project, ProjectFiles } from "../../apps/compose/project/project.ts";
import type { BuiltImages, LocalDirectories, MountSource } from "../../apps/compose/service/context.ts";
import { parseEnvFile } from "../../apps/compose/syntax/env_file.ts";
import type { ConvertedApp } from "../../apps/load/read/convert.ts";
import {
  AppDefinition,
  type HostOrigin,
  isUsedByServices,
  type StoredFile,
  toStoredFile,
  withoutBuildValues,
} from "../../apps/model/settings/definition.ts";
import { listAt } from "../../lib/record.ts";
import type { ProjectDefinition } from "./definition.ts";
import type { TargetWithFiles } from "./target.ts";

const isBelow = (directory: string, path: string) => `${path}/`.startsWith(posix.join(directory, "/"));

/** Wraps the conversion's access to the disk, and remembers the answers. */
export class DefinitionCollector {
  readonly effects: { readonly files: ProjectFiles; readonly directories: LocalDirectories };
  readonly #texts = new Map<string, string>();
  readonly #mounts = new Map<string, MountSource>();
  readonly #absent = new Set<string>();
  #node: string | undefined;

  constructor(files: ProjectFiles, directories: LocalDirectories) {
    const remember = <T>(answers: Map<string, T>, path: string, answer: T | undefined) => {
      if (answer !== undefined) answers.set(path, answer);
      return answer;
    };
    this.effects = {
      files: { readText: async (path) => remember(this.#texts, path, await files.readText(path)) },
      directories: {
        read: async (path, outside) => {
          const source = remember(this.#mounts, path, await directories.read(path, outside));
          if (source === undefined) this.#absent.add(path);
          return source;
        },
        nodeName: async () => {
          this.#node = await directories.nodeName();
          return this.#node;
        },
      },
    };
  }

  async definitionOf(
    { definition: local, repository }: TargetWithFiles,
    project: Project,
    converted: ConvertedApp,
    images: BuiltImages,
  ) {
    const { dockerfile } = project;
    const texts = new Map([...local.readTexts, ...this.#texts]);
    let root = local.root ?? project.directory;
    while (!local.paths.every((path) => isBelow(root, path))) root = posix.dirname(root);
    const files = new Map<string, StoredFile>();
    const addFile = (path: string, bytes: Uint8Array, mode = 0) =>
      files.set(path, toStoredFile(posix.relative(root, path), bytes, (mode & 0o100) !== 0));
    for (const [path, text] of texts) if (isBelow(root, path)) addFile(path, Buffer.from(text));
    const inPlace = converted.services
      .flatMap(({ mounts }) => mounts)
      .filter(({ backing }) => backing.type === "hostPath");
    const mounts: HostOrigin["mounts"] = {};
    for (const [source, { kind, files: found, keptAs }] of this.#mounts) {
      const hostPath = typeof keptAs === "object" ? keptAs.path : source;
      const uses = inPlace.filter(({ backing }) => backing.type === "hostPath" && backing.path === hostPath);
      const isEditable = uses.length === 0 && isBelow(root, source);
      // What a service can write on the server is data. It does not belong in a release, and is never copied.
      const isData = uses.length > 0 && uses.every(({ isWritable }) => isWritable) && found.length > 0;
      if (found === "tooLarge" || isData) {
        mounts[source] = { kind, files: "tooLarge", isEditable: false, keptAs };
        continue;
      }
      for (const { path, bytes, mode } of isEditable ? found : []) addFile(posix.join(source, path), bytes, mode);
      const entries = found.map(({ path, mode, bytes }) => ({
        path,
        mode,
        base64: isEditable ? undefined : Buffer.from(bytes).toString("base64"),
      }));
      mounts[source] = { kind, files: entries, isEditable, keptAs };
    }
    const outside = Object.fromEntries([...texts].filter(([path]) => !isBelow(root, path)));
    return AppDefinition.parse({
      files: [...files.values()],
      paths: local.paths.map((path) => posix.relative(root, path)),
      settings: {
        ...local.settings,
        hostService: converted.domain?.service ?? local.settings?.hostService,
        profiles: local.settings?.profiles ?? enabledProfiles(project),
        ignoresDotEnv: local.ignoresDotEnv,
        isDockerfileApp: dockerfile !== undefined,
      },
      environment: dockerfile ? undefined : await usedEnvironment(local, project, converted, texts),
      origin: {
        root,
        directory: project.directory,
        repository,
        node: this.#node,
        texts: outside,
        mounts,
        absent: [...this.#absent],
      },
      keptImages: images,
    } satisfies AppDefinition);
  }
}

function enabledProfiles({ services, inactiveServices = {} }: Project): string[] {
  const profilesIn = (all: Project["services"]) =>
    Object.values(all).flatMap((one) => listAt(one, "profiles").map(String));
  return [...new Set(profilesIn(services))].filter((profile) => !profilesIn(inactiveServices).includes(profile));
}

/** Returns only the values that the files use, because a shell and a .env file hold unrelated secrets. */
async function usedEnvironment(
  { settings, generated, ignoresDotEnv }: ProjectDefinition,
  project: Project,
  { services }: ConvertedApp,
  texts: ReadonlyMap<string, string>,
): Promise<Record<string, string>> {
  const { variablesIn } = await import("../../apps/load/read/variables.ts");
  const dotEnvPath = `${project.directory}/.env`;
  const inDotEnv = ignoresDotEnv ? {} : parseEnvFile(texts.get(dotEnvPath) ?? "", dotEnvPath, project.environment);
  const usesHome = [...texts.values()].some((text) => text.includes("~"));
  const isUsed = (name: string) =>
    project.referencedVariables?.has(name) || isUsedByServices(services, name) || (name === "HOME" && usesHome);
  const aliases = variableAliasesIn([...texts.values()].join("\n"));
  const fromHost = mainDomainVariables(project.mainDomain, settings ?? {}, {});
  const isStoredElsewhere = (name: string, value: string) =>
    name === "COMPOSE_PROJECT_NAME" ||
    name in { ...settings?.variables, ...generated } ||
    inDotEnv[name] === value ||
    fromHost[name] === value ||
    project.environment[aliases.get(name) ?? ""] === value;
  const used = Object.entries(project.environment).flatMap(([name, value]) =>
    value !== undefined && isUsed(name) && !isStoredElsewhere(name, value) ? [[name, value] as const] : [],
  );
  if (used.length === 0) return {};
  const yamlTexts = [...texts].flatMap(([path, text]) => (/\.env$/.test(path) ? [] : text));
  return withoutBuildValues(Object.fromEntries(used), variablesIn(yamlTexts, ""));
}
