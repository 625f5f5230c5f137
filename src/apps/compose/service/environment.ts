/** A service's environment. Values from `.env`, `env_file` and the shell go into a Secret, not into the workload. */
// This module uses the default import of node:crypto, so that the test simulator can stub `crypto.scrypt`.
import crypto from "node:crypto";
import { composeEnvironmentLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { coolifyGeneratorOf } from "../project/coolify.ts";
import { credentialNamePattern, type ProjectFiles } from "../project/project.ts";
import type { ServiceSpec } from "../project/service_spec.ts";
import { MissingFileError } from "../syntax/compose_error.ts";
import { parseEnvFile, parseRawEnvFile } from "../syntax/env_file.ts";
import { lookUp, VariableResolutions } from "../syntax/interpolation.ts";
import { type ConversionContext, secretArgumentPrefix } from "./context.ts";

type Fields = Readonly<Record<string, unknown>>;

/**
 * Escapes text so that Kubernetes does not expand $(NAME) or turn "$$" into "$". Any "$" in the text is literal,
 * because Compose's variables have already been substituted.
 */
export const escapeVariableReferences = (text: string) => text.replaceAll(/\$(?=[$(])/g, () => "$$");

export const hasCredential = ({ project }: ConversionContext, text: string) =>
  project.credentials?.some((value) => text.includes(value)) === true;

/**
 * Returns a digest of secret data that is safe to show publicly. The digest is slow to compute, which makes it hard to
 * brute-force a password from it.
 */
export function slowDigest(input: string | Uint8Array, salt: string): Promise<string> {
  return new Promise((resolve, reject) => {
    crypto.scrypt(input, salt, 5, { N: 2 ** 12 }, (error, digest) =>
      error ? reject(error) : resolve(digest.toString("hex")),
    );
  });
}

/** Returns the name of the Secret with a workload's variables. `data` has them in the order of the container's. */
export const environmentSecretName = async (project: string, workload: string, data: unknown): Promise<string> =>
  `${workload}-env-${await slowDigest(JSON.stringify(data), `${project}/${workload}`)}`;

export class Environment {
  /** The variables that get their value from an `env_file`. See `ServiceInfo.fromEnvFiles`. */
  fromEnvFiles: readonly string[] | undefined;
  readonly missingEnvFiles: string[] = [];
  readonly #context: ConversionContext;
  readonly #service: string;
  readonly #values = new Map<string, { readonly value: string; readonly isSecret: boolean }>();
  readonly #resolutions = new VariableResolutions();
  #secretArgumentCount = 0;

  private constructor(context: ConversionContext, service: string) {
    this.#context = context;
    this.#service = service;
  }

  static async read(
    context: ConversionContext,
    files: ProjectFiles,
    service: string,
    spec: ServiceSpec,
  ): Promise<Environment> {
    const { project, note } = context;
    const inlineEntries = Object.entries(spec.environment ?? {}).map(
      ([name, value]) => [name, value ?? lookUp(project.environment, name)] as const,
    );
    const outerVariables = {
      ...Object.fromEntries(inlineEntries.filter(([, value]) => value !== undefined)),
      ...project.environment,
    };
    const noteUnsetVariable = (variable: string) =>
      note`UnsetVariable: the variable ${variable} is not set, so an empty string is used`;
    const environment = new Environment(context, service);
    const resolutions = environment.#resolutions;
    resolutions.addAll(project.variableUses?.get(`services.${service}`));
    for (const { source } of spec.configs ?? []) resolutions.addAll(project.variableUses?.get(`configs.${source}`));
    const passedThroughNames = [
      ...inlineEntries.flatMap(([name]) => (typeof spec.environment?.[name] === "string" ? [] : name)),
      ...(spec.configs ?? []).map(({ source }) => project.configs[source]?.environment),
      ...(spec.secrets ?? []).map(({ source }) => project.secrets[source]?.environment),
    ];
    for (const name of passedThroughNames)
      if (typeof name === "string") resolutions.add(name, lookUp(project.environment, name) ? "value" : "blank");
    let envFileValues: Record<string, string> = {};
    for (const { path, required, format } of spec.env_file ?? []) {
      const text = await files.readText(path);
      const added = path === `${project.directory}/.env` ? project.addedToDotEnv : undefined;
      if (text === undefined && required && added === undefined)
        throw new MissingFileError(path, `env_file ${path} does not exist`);
      if (text === undefined && added === undefined)
        environment.missingEnvFiles.push(path.replace(`${project.directory}/`, ""));
      const parse = format === "raw" ? parseRawEnvFile : parseEnvFile;
      envFileValues = {
        ...envFileValues,
        ...parse(text ?? "", path, outerVariables, {
          earlierValues: envFileValues,
          onUnset: noteUnsetVariable,
          onReference: resolutions.add,
        }),
        ...added,
      };
    }
    if (spec.env_file?.length)
      environment.fromEnvFiles = Object.keys(envFileValues).filter(
        (name) => envFileValues[name] !== "" && !Object.hasOwn(spec.environment ?? {}, name),
      );
    // The service's `environment` key overrides the env files, even for a variable that it lists without a value. For
    // example, with `environment: [DEBUG]`, DEBUG comes only from the shell or .env. If neither sets it, it stays
    // unset.
    for (const [name, value] of Object.entries({ ...envFileValues, ...Object.fromEntries(inlineEntries) })) {
      if (value === undefined) continue;
      const isInComposeFile = typeof spec.environment?.[name] === "string";
      const isSubstituted = project.substitutedTexts?.has(value) || project.substitutedTexts?.has(`${name}=${value}`);
      environment.#values.set(name, { value, isSecret: !isInComposeFile || isSubstituted === true });
    }
    // Reject an empty variable such as SERVICE_PASSWORD_DB. Compose templates for the Coolify platform leave such
    // variables unset, because they expect a password to be generated.
    for (const [name, resolution] of resolutions)
      if (resolution === "blank" && coolifyGeneratorOf(name)?.type === "secret")
        context.reject(
          `the variable ${name} has no value, so a password or key would be empty. Set it. It is generated only if the project has never had a value for it`,
        );
    return environment;
  }

  /**
   * Maps each variable that the service uses to whether it has a value. A default, as in `${VAR:-default}`, counts as a
   * value unless the variable's name suggests a credential.
   */
  get hasValueByVariable(): Record<string, boolean> {
    return Object.fromEntries(
      [...this.#resolutions]
        .filter(([name]) => name !== "COMPOSE_PROJECT_NAME" && name !== "PWD")
        .map(([name, resolution]) => [
          name,
          resolution === "value" || (resolution === "default" && !credentialNamePattern.test(name)),
        ]),
    );
  }

  get defaulted(): string[] {
    return [...this.#resolutions].flatMap(([name, resolution]) => (resolution === "default" ? name : []));
  }

  /** All values, joined with newlines. The caller searches this text for references to the ports of other services. */
  get joinedValues(): string {
    return [...this.#values.values()].map(({ value }) => value).join("\n");
  }

  /** Stores `value` in the service's Secret, and returns the name of the environment variable that holds it. */
  storeInSecret(value: string): string {
    const name = `${secretArgumentPrefix}${++this.#secretArgumentCount}`;
    this.#values.set(name, { value, isSecret: true });
    return name;
  }

  /**
   * Converts an argument for the container's spec. If it contains a credential, it is replaced by a reference to a
   * variable from the Secret.
   */
  toContainerArgument(argument: string): string {
    return hasCredential(this.#context, argument)
      ? `$(${this.storeInSecret(argument)})`
      : escapeVariableReferences(argument);
  }

  /**
   * Adds the Secret to the project, and returns the container's `env`. The Secret's name includes a digest of its
   * contents. Changing a value therefore changes the pod template, so the pods are replaced and a rollback brings the
   * old values back.
   */
  async buildEnvAndSecret(): Promise<Fields[]> {
    const { addObject, labels, objectNames, project } = this.#context;
    const workloadName = objectNames.get(this.#service) ?? this.#service;
    const entries = [...this.#values].map(([name, entry], at) => ({
      ...entry,
      name,
      key: /^[A-Za-z_][\w.-]{0,200}$/.test(name) ? name : `${at}`,
    }));
    const secrets = entries.filter(({ isSecret }) => isSecret);
    const data = Object.fromEntries(secrets.map(({ key, value }) => [key, Buffer.from(value).toString("base64")]));
    const secretName = secrets.length === 0 ? "" : await environmentSecretName(project.name, workloadName, data);
    if (secrets.length > 0) {
      const metadata = { name: secretName, labels: { ...labels, [composeEnvironmentLabel]: workloadName } };
      addObject({ apiVersion: "v1", kind: "Secret", metadata, type: "Opaque", data });
    }
    return entries.map(({ name, key, value, isSecret }) =>
      isSecret
        ? { name, valueFrom: { secretKeyRef: { name: secretName, key } } }
        : { name, value: escapeVariableReferences(value) },
    );
  }
}
