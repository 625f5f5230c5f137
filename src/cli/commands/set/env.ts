import { Command, Option } from "@commander-js/extra-typings";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { anyObject } from "../../../client/rest/object.ts";
import type { EnvVar } from "../../../kinds/core/pod/container.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { isRecord } from "../../../lib/record.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect, dryRunOption, kustomizeOption, outputOption, selectorOption } from "../../flags.ts";
import { containersPatch, selectContainers } from "../../objects/container_patch.ts";
import { UnresolvedVariableError, VariableResolver } from "../../objects/env_resolver.ts";
import { patchEach, splitChanges } from "../../objects/patch_each.ts";
import { parseObjectRef } from "../../objects/resource_args.ts";

type Variable = DeepReadonly<EnvVar>;

export function define(cli: Cli) {
  return new Command()
    .description("Set, remove or list the environment variables of containers")
    .argument("[word...]", "TYPE NAME or TYPE/NAME..., then NAME=VALUE, or NAME- to remove a variable")
    .option("-e, --env <variable>", "Set a variable, as NAME=VALUE; may be repeated", collect)
    .option("--from <object>", "Add a variable that refers to each key of configmap/NAME or secret/NAME")
    .option("--keys <keys>", "With --from, use only these keys", collect)
    .addOption(new Option("--prefix <text>", "With --from, a prefix for each variable name").default("", "none"))
    .option("--list", "List the current variables")
    .option("--resolve", "With --list, show the values of references to ConfigMaps, Secrets and fields")
    .option("-c, --containers <names>", 'Containers to change; "*" is a wildcard', "*")
    .option("-f, --filename <file>", "Select the objects listed in this file", collect)
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .option("--all", "Select all objects of this type in the namespace")
    .addOption(new Option("--overwrite").hideHelp())
    .option("--no-overwrite", "Fail if a variable is already set")
    .addOption(selectorOption)
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry set env deployment/web COLOUR=blue")
    .action(async (args, flags) => {
      const { targets, changes } =
        flags.filename === undefined ? splitChanges(args) : { targets: [], changes: [...args] };
      const { toSet, toRemove } = parseVariables([...changes, ...(flags.env ?? [])]);
      const { from, list, resolve, overwrite } = flags;
      const resolver = resolve === true ? new VariableResolver(cli) : undefined;
      if (list !== true && from === undefined && toSet.length + toRemove.size === 0)
        throw new UsageError("at least one environment variable must be provided: NAME=VALUE, NAME- or --from");
      if (from === undefined && (flags.keys !== undefined || flags.prefix !== ""))
        await cli.warn("Warning: --keys and --prefix have no effect without --from");
      if (resolve === true && list !== true) await cli.warn("Warning: --resolve has no effect without --list");
      if (list === true && (from !== undefined || toSet.length + toRemove.size > 0))
        await cli.warn("Warning: with --list, no variable is changed");
      const newVariables = [...(from === undefined ? [] : await variablesFrom(cli, { ...flags, from })), ...toSet];
      await patchEach(cli, targets, "set env", flags, "kubectl-set", async (object, kind) => {
        const { name = "" } = object.metadata ?? {};
        const containers = selectContainers(object, kind, flags.containers);
        const outputLines =
          containers.length === 0
            ? [`Warning: ${kind.kind}/${name} does not have any containers matching "${flags.containers}"`]
            : [];
        if (list === true) {
          const warnings: string[] = [];
          for (const container of containers) {
            outputLines.push(`# ${kind.kind} ${name}, container ${container.name}`);
            const unresolved: string[] = [];
            for (const variable of container.env ?? [])
              try {
                const value = await resolver?.valueOf(variable, container, object);
                outputLines.push(value === undefined ? variableText(variable) : `${variable.name}=${value}`);
              } catch (error) {
                if (!(error instanceof UnresolvedVariableError)) throw error;
                outputLines.push(variableText(variable));
                unresolved.push(`error retrieving reference for ${variable.name}: ${error.message}`);
              }
            warnings.push(...unresolved.sort());
          }
          // --list changes nothing, so return an empty patch.
          return { ...containersPatch(object, kind, [], ""), notes: outputLines, warnings };
        }
        const updatedContainers = containers.map((container) => {
          const { env = [] } = container;
          const existing = env.find((entry) => newVariables.some((other) => other.name === entry.name));
          if (overwrite === false && existing !== undefined)
            throw new Error(
              `${kind.plural}/${name} '${existing.name}' already has a value (${existing.value ?? ""}), and --overwrite is false`,
            );
          const updatedEntries = env.map((entry) => newVariables.find((other) => other.name === entry.name) ?? entry);
          const addedEntries = newVariables.filter((entry) => !env.some((other) => other.name === entry.name));
          return {
            ...container,
            env: [...updatedEntries, ...addedEntries].filter((entry) => !toRemove.has(entry.name)),
          };
        });
        return { ...containersPatch(object, kind, updatedContainers, "env updated"), notes: outputLines };
      });
    });
}

function parseVariables(args: readonly string[]): { toSet: Variable[]; toRemove: ReadonlySet<string> } {
  const toSet = new Map<string, Variable>();
  const toRemove = new Set<string>();
  for (const arg of args) {
    const equals = arg.indexOf("=");
    const name = arg.slice(0, equals);
    const value = arg.slice(equals + 1);
    if (equals > 0 && !/^[-._a-zA-Z][-._a-zA-Z0-9]*$/.test(name))
      throw new UsageError(
        `"${name}" is not a valid key name: it may contain only letters, digits, '_', '-' and '.', and must not start with a digit`,
      );
    if (equals > 0) toSet.set(name, { name, ...(value === "" ? {} : { value }) });
    else if (equals < 0 && arg.length > 1 && arg.endsWith("-")) toRemove.add(arg.slice(0, -1));
    else
      throw new UsageError(
        `"${arg}" is not a valid environment variable: use NAME=VALUE, or NAME- to remove a variable`,
      );
  }
  if ([...toRemove].some((name) => toSet.has(name)))
    throw new UsageError("can not both modify and remove the same environment variable in the same command");
  return { toSet: [...toSet.values()], toRemove };
}

/** Returns one variable per key of a ConfigMap or Secret. The variables refer to the values and do not copy them. */
async function variablesFrom(
  cli: Cli,
  {
    from,
    keys,
    prefix,
  }: { readonly from: string; readonly keys?: readonly string[] | undefined; readonly prefix: string },
): Promise<Variable[]> {
  const { kind, name } = parseObjectRef(cli.kinds, [from], "set env --from");
  const refField = { ConfigMap: "configMapKeyRef", Secret: "secretKeyRef" }[kind.kind];
  if (refField === undefined) throw new UsageError(`unsupported resource specified in --from: a ${kind.kind}`);
  const { api, namespace } = await cli.session();
  const { data } = anyObject(await api.json({ method: "GET", path: resourcePath(kind, namespace, name) }));
  const selectedKeys = keys?.flatMap((text) => text.split(","));
  const variables: Variable[] = [];
  for (const key of Object.keys(isRecord(data) ? data : {}).sort()) {
    if (selectedKeys !== undefined && !selectedKeys.includes(key)) continue;
    const variableName = key.toUpperCase().replace(/[^A-Z0-9_]/g, "_");
    if (variableName !== key) await cli.warn(`Warning: key ${key} transferred to ${variableName}`);
    variables.push({ name: prefix + variableName, valueFrom: { [refField]: { name, key } } });
  }
  return variables;
}

function variableText({ name, value = "", valueFrom }: Variable): string {
  if (valueFrom?.configMapKeyRef)
    return `# ${name} from configmap ${valueFrom.configMapKeyRef.name}, key ${valueFrom.configMapKeyRef.key}`;
  if (valueFrom?.secretKeyRef)
    return `# ${name} from secret ${valueFrom.secretKeyRef.name}, key ${valueFrom.secretKeyRef.key}`;
  if (valueFrom?.fieldRef) return `# ${name} from field path ${valueFrom.fieldRef.fieldPath}`;
  if (valueFrom?.resourceFieldRef) {
    const { containerName, resource } = valueFrom.resourceFieldRef;
    return `# ${name} from resource field ${containerName ? `${containerName}/` : ""}${resource}`;
  }
  return `${name}=${value}`;
}
