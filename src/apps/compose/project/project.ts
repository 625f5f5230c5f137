import { fieldOf, isRecord } from "../../../lib/record.ts";
import { fromWindowsPath, hasDrive, windowsRootOf } from "../../../lib/windows/path.ts";
import { isNestedTooDeeply, tooDeepText } from "../../../lib/yaml/depth.ts";
import { duplicateKeyProblem } from "../../../lib/yaml/duplicate_keys.ts";
import { type Note, noteOf, uniqueNotes } from "../../../wherry_api/deploy/note.ts";
import { ComposeError, MissingFileError } from "../syntax/compose_error.ts";
import { parseEnvFile } from "../syntax/env_file.ts";
import {
  type InterpolationContext,
  interpolate,
  interpolateAll,
  VariableResolutions,
} from "../syntax/interpolation.ts";
import { type Directive, mergeMappings } from "../syntax/merge.ts";
import { describePasteMistake } from "../syntax/paste_mistakes.ts";
import { toLongSyntax, withDefaultContexts, type YamlMapping } from "../syntax/short_syntax.ts";
import { parseYamlNumber, type YamlNumber } from "../syntax/yaml_scalars.ts";
import { derivedDomainVariables, domainOf, isCoolifyTemplate, variableAliasesIn } from "./coolify.ts";
import { templateNameOf } from "./header.ts";
import {
  type DomainChoice,
  declaredDomainOf,
  type MainDomain,
  mainDomainOf,
  mainDomainVariables,
} from "./main_domain.ts";
import { sharedDefaultsOf } from "./shared_defaults.ts";

/** The interface for reading the files that a Compose file refers to. */
export interface ProjectFiles {
  /** `path` is absolute. Returns undefined if the file does not exist. */
  readText(path: string): Promise<string | undefined>;
}

export interface Source {
  /** An absolute path. For standard input, it is a placeholder in the current directory. */
  readonly path: string;
  readonly text: string;
}

export interface ProjectOptions extends DomainChoice {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly profiles: readonly string[];
  readonly files: ProjectFiles;
  /** `--project-directory`, absolute (default: the directory of the first file). */
  readonly directory?: string | undefined;
  /**
   * The absolute paths from `--env-file`. These files are read instead of .env, and later files override earlier ones.
   */
  readonly envFiles?: readonly string[] | undefined;
}

/** A Compose project: all of its files, merged and converted to the long syntax. */
export interface Project {
  readonly name: string;
  /**
   * The name under which versions before 0.2.1 deployed this project. They used the Compose file's `name` and ignored
   * COMPOSE_PROJECT_NAME in .env. Set only if those two names differ.
   */
  readonly formerName?: string | undefined;
  /** The project directory (default: the directory of the first file). */
  readonly directory: string;
  /** Set if the project stands for a Dockerfile without a Compose file. */
  readonly dockerfile?: Source;
  readonly services: Readonly<Record<string, YamlMapping>>;
  /** The names of all services, in the order in which the files declare them. */
  readonly serviceOrder?: readonly string[];
  /** The services of inactive profiles. */
  readonly inactiveServices?: Readonly<Record<string, YamlMapping>>;
  readonly volumes: Readonly<Record<string, YamlMapping>>;
  readonly configs: Readonly<Record<string, YamlMapping>>;
  readonly secrets: Readonly<Record<string, YamlMapping>>;
  readonly networks: Readonly<Record<string, YamlMapping>>;
  /** The other top-level keys of the files, except for `x-` extensions. */
  readonly otherKeys: readonly string[];
  /** The variables from the shell and from .env. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Variables that override the project's .env where a service names that file in `env_file`. */
  readonly addedToDotEnv?: Readonly<Record<string, string>> | undefined;
  /** The names of all variables that the Compose files interpolate. */
  readonly referencedVariables?: ReadonlySet<string>;
  /** The final value of each string in the Compose files that contained a variable. */
  readonly substitutedTexts?: ReadonlySet<string>;
  /** The values of the referenced variables whose names suggest a secret, such as DB_PASSWORD or API_KEY. */
  readonly credentials?: readonly string[];
  /** The variables that each service and config references, by a key such as "services.web". */
  readonly variableUses?: ReadonlyMap<string, VariableResolutions>;
  /** The absolute form of each path that is relative in the Compose files. */
  readonly relativePaths?: ReadonlySet<string>;
  /**
   * True if the files use the special variables of Coolify (a deployment platform). This enables Coolify's other
   * Compose extensions.
   */
  readonly isCoolify?: boolean;
  /** Set if the files are from a template that declares a domain. */
  readonly mainDomain?: MainDomain | undefined;
  readonly notes: readonly Note[];
}

export const credentialNamePattern = /PASS|SECRET|TOKEN|KEY|AUTH|CREDENTIAL|_PWD?$|DSN|(DATABASE|DB|REDIS)_UR[LI]/i;
const sectionNames = ["services", "volumes", "configs", "secrets", "networks"] as const;

/** Reads and merges the files that were given with -f. Throws ComposeError if they are invalid. */
export async function readProject(sources: readonly Source[], options: ProjectOptions): Promise<Project> {
  const [first] = sources;
  if (first === undefined) throw new ComposeError("no Compose file was given");
  const directory = options.directory ?? directoryOf(first.path);
  const notes: Note[] = [];
  const unset = new Set<string>();
  const onUnset = (variable: string) => void unset.add(variable);
  const onNumberRewritten = (where: string, { source, text }: YamlNumber) =>
    void notes.push(
      noteOf`YamlNumber: ${where}: YAML reads ${source} as the number ${text}; quote it to keep it as written`,
    );
  const shellVariables = withoutUndefined(options.environment);
  const dotEnv: Record<string, string> = {};
  for (const path of options.envFiles ?? [`${directory}/.env`]) {
    const text = await options.files.readText(path);
    if (text === undefined && options.envFiles !== undefined)
      throw new MissingFileError(path, `the environment file ${path} does not exist`);
    Object.assign(dotEnv, parseEnvFile(text ?? "", path, shellVariables, { earlierValues: dotEnv, onUnset }));
  }
  const inputVariables = { ...dotEnv, ...shellVariables };
  const nameInFile = await readProjectName(sources, { values: inputVariables, onUnset });
  const name = inputVariables.COMPOSE_PROJECT_NAME || nameInFile || directory.slice(directory.lastIndexOf("/") + 1);
  const allText = sources.map(({ text }) => text).join("\n");
  const mainDomain = mainDomainOf(first.text) ?? (await unsetDomainOf(first, options.host, inputVariables));
  const fromHost = mainDomainVariables(mainDomain, options, inputVariables);
  const domainVariables = { ...fromHost, ...derivedDomainVariables(allText, { ...inputVariables, ...fromHost }) };
  const environment: Record<string, string> = {
    ...inputVariables,
    ...domainVariables,
    COMPOSE_PROJECT_NAME: name,
  };
  for (const [alias, source] of variableAliasesIn(allText))
    if (environment[source] !== undefined) environment[alias] ||= environment[source];
  const substitutedTexts = new Set<string>();
  const credentials = new Set<string>();
  const onSubstituted = (text: string, variables: readonly string[]) => {
    substitutedTexts.add(text);
    for (const variable of variables) {
      const value = environment[variable] ?? "";
      if (credentialNamePattern.test(variable) && value.length >= 4) credentials.add(value);
    }
  };
  const references: References = { variableUses: new Map(), relativePaths: new Set() };
  const referencedVariables = new Set<string>();
  const onReference = (variable: string) => void referencedVariables.add(variable);
  const sharedDefaults = templateNameOf(first.text)
    ? sharedDefaultsOf((await parse(first.path, first.text)).value, environment)
    : undefined;
  const reader = new Reader(
    options.files,
    { values: environment, sharedDefaults, onUnset, onNumberRewritten, onSubstituted, onReference },
    references,
  );
  let combined: YamlMapping = {};
  for (const source of sources) {
    const { tree, directives } = await reader.read(source, directory);
    combined = mergeMappings(combined, tree, directives);
  }
  combined = withDefaultContexts(combined, directory);
  const profiles = [...options.profiles, ...(environment.COMPOSE_PROFILES ?? "").split(",")];
  const sections = Object.fromEntries(
    sectionNames.map((sectionName) => [sectionName, section(combined, sectionName)]),
  ) as Pick<Project, (typeof sectionNames)[number]>;
  // Versions before 0.2.1 chose a different name only if COMPOSE_PROJECT_NAME came from .env. They already honoured
  // that variable in the shell, and they had no --env-file flag.
  const mayHaveFormerName = !shellVariables.COMPOSE_PROJECT_NAME && !options.envFiles?.length;
  const services = activeServices(sections.services, profiles);
  return {
    ...sections,
    ...references,
    name,
    formerName: mayHaveFormerName && nameInFile !== name ? nameInFile || undefined : undefined,
    otherKeys: Object.keys(combined).filter(
      (key) => !key.startsWith("x-") && ![...sectionNames, "name", "version"].includes(key),
    ),
    directory,
    services,
    serviceOrder: Object.keys(sections.services),
    inactiveServices: Object.fromEntries(
      Object.entries(sections.services).filter(([service]) => !(service in services)),
    ),
    isCoolify: isCoolifyTemplate(allText),
    mainDomain,
    environment,
    referencedVariables,
    substitutedTexts,
    credentials: [...credentials],
    notes: [...(unset.size > 0 ? [unsetVariablesNote([...unset])] : []), ...uniqueNotes(notes)],
  };
}

const unsetVariablesNote = (names: readonly string[]) =>
  names.length === 1
    ? noteOf`UnsetVariable: the variable ${names[0]} is not set, so an empty string is used`
    : noteOf`UnsetVariable: the variables ${names.join(", ")} are not set, so empty strings are used`;

/**
 * Returns the top-level `name` from the last file that has one. The name is read before everything else, because the
 * files can refer to it as $COMPOSE_PROJECT_NAME.
 */
async function readProjectName(
  sources: readonly Source[],
  variables: InterpolationContext,
): Promise<string | undefined> {
  for (const { path, text } of sources.toReversed()) {
    const { value } = await parse(path, text);
    if (isRecord(value) && value.name) return interpolate(String(value.name), variables, "name");
  }
  return undefined;
}

function withoutUndefined(values: Readonly<Record<string, string | undefined>>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(values).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])),
  );
}

function section(combined: YamlMapping, sectionName: string): Readonly<Record<string, YamlMapping>> {
  const entries = combined[sectionName] ?? {};
  if (!isRecord(entries)) throw ComposeError.at(sectionName, " must be a map of names");
  return Object.fromEntries(
    Object.entries(entries).map(([name, entry]) => {
      if (entry !== null && !isRecord(entry)) throw ComposeError.at(`${sectionName}.${name}`, " must be a map");
      return [name, entry ?? {}];
    }),
  );
}

/** The services that have no profile, or an enabled profile. */
function activeServices(
  services: Readonly<Record<string, YamlMapping>>,
  profiles: readonly string[],
): Readonly<Record<string, YamlMapping>> {
  const isActive = ({ profiles: serviceProfiles }: YamlMapping) =>
    !Array.isArray(serviceProfiles) ||
    serviceProfiles.length === 0 ||
    serviceProfiles.some((one) => profiles.includes(String(one)) || profiles.includes("*"));
  const enabled = Object.fromEntries(Object.entries(services).filter(([, service]) => isActive(service)));
  for (const [name, service] of Object.entries(enabled)) {
    const dependencies = isRecord(service.depends_on) ? service.depends_on : {};
    for (const [other, dependency] of Object.entries(dependencies)) {
      if (enabled[other] !== undefined || (isRecord(dependency) && dependency.required === false)) continue;
      const requiredProfiles = services[other]?.profiles;
      if (requiredProfiles === undefined)
        throw ComposeError.at(`services.${name}.depends_on`, `: there is no service ${other}`);
      throw ComposeError.at(
        `services.${name}`,
        ` depends on ${other}, which is enabled only with --profile ${[requiredProfiles].flat().join(" or ")}`,
      );
    }
  }
  return enabled;
}

const directoryOf = (path: string) => path.slice(0, Math.max(1, path.lastIndexOf("/")));

/** Resolves a path such as "../a/./b" against a directory, and normalises it. */
export function resolvePath(directory: string, written: string, home: string | undefined): string {
  // A path such as .\conf means the same on every system, so that colleagues can share the file.
  const isForWindows = windowsRootOf(directory) !== undefined || /^(\.\.?\\|[a-z]:[\\/])/i.test(written);
  const path = isForWindows ? fromWindowsPath(written) : written;
  const absolute = path.startsWith("~")
    ? `${home ?? ""}${path.slice(1)}`
    : path.startsWith("/")
      ? path
      : `${directory}/${path}`;
  const out: string[] = [];
  for (const segment of absolute.split("/")) {
    if (segment === "..") out.pop();
    else if (segment !== "" && segment !== ".") out.push(segment);
  }
  return `/${out.join("/")}`;
}

/**
 * Makes `driver_opts.device` an absolute path in each volume that is a bind mount (`driver_opts.o` includes "bind").
 */
function withResolvedDevices(volumes: YamlMapping, resolve: (path: string) => string): YamlMapping {
  return Object.fromEntries(
    Object.entries(volumes).map(([name, entry]) => {
      if (!isRecord(entry) || !isRecord(entry.driver_opts)) return [name, entry];
      const { o, device } = entry.driver_opts;
      if (!String(o).split(",").includes("bind") || typeof device !== "string" || /^(\/|$)/.test(device))
        return [name, entry];
      return [name, { ...entry, driver_opts: { ...entry.driver_opts, device: resolve(device) } }];
    }),
  );
}

interface ReadResult {
  readonly tree: YamlMapping;
  readonly directives: readonly Directive[];
}

interface References {
  readonly variableUses: Map<string, VariableResolutions>;
  readonly relativePaths: Set<string>;
}

/** A service's name, and the file that defines it. */
interface ServicePlace {
  readonly name: string;
  readonly path: string;
  readonly tree: YamlMapping;
  /** The directory that the file's paths are relative to. */
  readonly directory: string;
}

/** Each service of `chain` extends the next, and the last one extends `base`. */
function requireNoCycle(chain: readonly ServicePlace[], base: ServicePlace, where: string): void {
  const start = chain.findIndex(({ name, path }) => name === base.name && path === base.path);
  if (start < 0) return;
  const cycle = [...chain.slice(start), base].map(({ name, path }) => `${name} in ${path}`).join(" extends ");
  throw ComposeError.at(where, ` is part of a cycle: ${cycle}. Remove one "extends"`);
}

/** Reads Compose files, and resolves `include` and `extends`. */
class Reader {
  readonly #files: ProjectFiles;
  readonly #variables: InterpolationContext;
  readonly #home: string | undefined;
  readonly #includeStack: string[];
  readonly #references: References;
  /** Maps the interpolated definition of each service and config to the variables that it references. */
  readonly #variablesByDefinition = new Map<unknown, VariableResolutions>();

  constructor(
    files: ProjectFiles,
    variables: InterpolationContext,
    references: References,
    includeStack: string[] = [],
  ) {
    this.#references = references;
    this.#includeStack = includeStack;
    this.#files = files;
    this.#variables = variables;
    this.#home = variables.values.HOME;
  }

  async read({ path, text }: Source, directory: string): Promise<ReadResult> {
    if (this.#includeStack.includes(path))
      throw new ComposeError(`${path} includes itself: ${[...this.#includeStack, path].join(", ")}`);
    this.#includeStack.push(path);
    const { value, directives } = await parse(path, text);
    const interpolated = this.#interpolateFile(value);
    if (!isRecord(interpolated) || !isRecord(interpolated.services ?? {}))
      throw new ComposeError(`${path} is not a map with services`);
    const resolve = (name: string) => this.#resolve(directory, name);
    const services: Record<string, unknown> = {};
    for (const [name, service] of Object.entries(isRecord(interpolated.services) ? interpolated.services : {})) {
      if (service !== null && !isRecord(service)) throw new ComposeError(`${path}: services.${name} must be a map`);
      const uses = this.#recordVariableUses(`services.${name}`, service);
      services[name] = await this.#resolveExtends(
        toLongSyntax(service ?? {}, `services.${name}`, resolve),
        { name, path, tree: interpolated, directory },
        uses,
      );
    }
    for (const [name, config] of Object.entries(isRecord(interpolated.configs) ? interpolated.configs : {}))
      this.#recordVariableUses(`configs.${name}`, config);
    const withResolvedFiles = (sectionName: string) =>
      Object.fromEntries(
        Object.entries(isRecord(interpolated[sectionName]) ? interpolated[sectionName] : {}).map(([name, entry]) => [
          name,
          isRecord(entry) && typeof entry.file === "string" ? { ...entry, file: resolve(entry.file) } : entry,
        ]),
      );
    const resolved = { services, configs: withResolvedFiles("configs"), secrets: withResolvedFiles("secrets") };
    const volumes = isRecord(interpolated.volumes)
      ? { volumes: withResolvedDevices(interpolated.volumes, resolve) }
      : {};
    const { include, ...ownFields } = { ...interpolated, ...resolved, ...volumes } as YamlMapping;
    let tree: YamlMapping = {};
    for (const one of include === undefined ? [] : [include].flat())
      tree = mergeMappings(tree, await this.#readIncluded(one, directory));
    this.#includeStack.pop();
    return { tree: mergeMappings(tree, ownFields), directives };
  }

  #resolve(directory: string, path: string): string {
    const resolved = resolvePath(directory, path, this.#home);
    if (!/^[/~]/.test(path) && !hasDrive(path)) this.#references.relativePaths.add(resolved);
    return resolved;
  }

  #interpolateFile(file: unknown): unknown {
    const interpolated = interpolateAll(file, this.#variables, "");
    if (!isRecord(file) || !isRecord(interpolated)) return interpolated;
    for (const sectionName of ["services", "configs"]) {
      const before = file[sectionName];
      const after = interpolated[sectionName];
      if (!isRecord(before) || !isRecord(after)) continue;
      for (const [name, entry] of Object.entries(before)) {
        const uses = new VariableResolutions();
        interpolateAll(entry, { values: this.#variables.values, onUnset: () => undefined, onReference: uses.add }, "");
        this.#variablesByDefinition.set(after[name], uses);
      }
    }
    return interpolated;
  }

  /** Adds the variables that `entry` references to the set stored under `key`, and returns that set. */
  #recordVariableUses(key: string, entry: unknown): VariableResolutions {
    const uses = this.#references.variableUses.get(key) ?? new VariableResolutions();
    this.#references.variableUses.set(key, uses);
    uses.addAll(this.#variablesByDefinition.get(entry));
    return uses;
  }

  async #readSource(path: string, referenceNote: string): Promise<Source> {
    const text = await this.#files.readText(path);
    if (text === undefined) throw new MissingFileError(path, `file ${path} does not exist (${referenceNote})`);
    return { path, text };
  }

  /**
   * Reads an included project. Its paths are relative to the directory of its first file, and its .env supplies the
   * variables that the including project does not set.
   */
  async #readIncluded(entry: unknown, directory: string): Promise<YamlMapping> {
    const {
      path,
      project_directory: projectDirectory,
      env_file: envFiles,
    }: YamlMapping = isRecord(entry) ? entry : { path: entry };
    const resolve = (one: unknown) => resolvePath(directory, String(one), this.#home);
    const paths = [path].flat().map(resolve);
    const base = projectDirectory === undefined ? directoryOf(paths[0] ?? directory) : resolve(projectDirectory);
    const { values: outerValues } = this.#variables;
    const envFileValues: Record<string, string> = {};
    for (const file of envFiles === undefined ? [`${base}/.env`] : [envFiles].flat().map(resolve)) {
      const text =
        envFiles === undefined
          ? await this.#files.readText(file)
          : (await this.#readSource(file, "referenced by include")).text;
      Object.assign(
        envFileValues,
        parseEnvFile(text ?? "", file, outerValues, { earlierValues: envFileValues, onUnset: this.#variables.onUnset }),
      );
    }
    const variables = { ...this.#variables, values: { ...envFileValues, ...outerValues } };
    const reader = new Reader(this.#files, variables, this.#references, this.#includeStack);
    let tree: YamlMapping = {};
    for (const one of paths) {
      const result = await reader.read(await this.#readSource(one, "referenced by include"), base);
      tree = mergeMappings(tree, result.tree, result.directives);
    }
    return withDefaultContexts(tree, base);
  }

  /** Resolves `extends`. The service's own settings override the inherited ones. */
  async #resolveExtends(
    service: YamlMapping,
    place: ServicePlace,
    uses: VariableResolutions,
    extenders: readonly ServicePlace[] = [],
  ): Promise<YamlMapping> {
    const { name, directory } = place;
    const { extends: extendsValue, ...ownFields } = service;
    if (extendsValue === undefined) return service;
    const { file: baseFile, service: baseServiceName = name } = isRecord(extendsValue)
      ? extendsValue
      : { file: undefined, service: extendsValue };
    const where = `services.${name}.extends`;
    let base = { ...place, name: String(baseServiceName) };
    if (typeof baseFile === "string") {
      const { path, text } = await this.#readSource(
        resolvePath(directory, baseFile, this.#home),
        `referenced by ${where}`,
      );
      const tree = this.#interpolateFile((await parse(path, text)).value) as YamlMapping;
      base = { name: base.name, path, tree, directory: directoryOf(path) };
    } else if (baseServiceName === name) throw ComposeError.at(where, ": it extends itself");
    const chain = [...extenders, place];
    requireNoCycle(chain, base, where);
    const baseService = isRecord(base.tree.services) ? base.tree.services[base.name] : undefined;
    if (!isRecord(baseService)) throw ComposeError.at(where, `: there is no service ${base.name}`);
    uses.addAll(this.#variablesByDefinition.get(baseService));
    const resolve = (path: string) => this.#resolve(base.directory, path);
    const baseLongForm = toLongSyntax(baseService, `services.${base.name}`, resolve);
    return mergeMappings(await this.#resolveExtends(baseLongForm, base, uses, chain), ownFields);
  }
}

/**
 * The limit on YAML alias expansions. It is high enough for files that use aliases heavily, but rejects a "billion
 * laughs" attack.
 */
const maxAliasCount = 1_000_000;

/** Returns the file's domain variable that takes its value from `host`. */
async function unsetDomainOf({ path, text }: Source, host: string | undefined, given: Record<string, string>) {
  if (!host || !text.includes("SERVICE_")) return undefined;
  const domain = declaredDomainOf(text, fieldOf((await parse(path, text)).value, "services"), host);
  return domain && domainOf(domain.variable, given) === undefined ? domain : undefined;
}

async function parse(path: string, text: string): Promise<{ value: unknown; directives: Directive[] }> {
  const { LineCounter, parseDocument, visit, isScalar, isPair } = await import("yaml");
  const normalized = text.replaceAll(/\r\n?/g, "\n");
  if (await isNestedTooDeeply(normalized)) throw new ComposeError(`${path} cannot be read: ${tooDeepText}`);
  const lineCounter = new LineCounter();
  const document = parseDocument(normalized, { merge: true, logLevel: "silent", lineCounter, uniqueKeys: false });
  const strings: [number, number][] = [];
  visit(document, {
    Scalar: (_, { type, range }) => void (type !== "PLAIN" && range && strings.push([range[0], range[1]])),
  });
  const problem =
    describePasteMistake(normalized, strings) ??
    document.errors[0]?.message.split("\n")[0] ??
    (await duplicateKeyProblem(document, lineCounter));
  if (problem !== undefined) throw new ComposeError(`${path} is not valid YAML: ${problem}`);
  const directives: Directive[] = [];
  visit(document, {
    Node: (position, node, ancestors) => {
      if (isScalar(node) && node.type === "PLAIN" && node.tag === undefined && node.source !== undefined) {
        const number = position === "key" ? undefined : parseYamlNumber(node.source);
        if (number !== undefined) node.value = number;
        else if (typeof node.value === "number") node.value = node.source;
      }
      if (node.tag !== "!reset" && node.tag !== "!override") return;
      const keys = ancestors.flatMap((one) => (isPair(one) && isScalar(one.key) ? [String(one.key.value)] : []));
      directives.push({ path: keys, kind: node.tag === "!reset" ? "reset" : "override" });
    },
  });
  try {
    return { value: document.toJS({ maxAliasCount }), directives };
  } catch (error) {
    throw new ComposeError(`${path} cannot be read: ${error instanceof Error ? error.message : error}`);
  }
}
