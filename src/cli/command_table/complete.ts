import { Command } from "@commander-js/extra-typings";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { listItems } from "../../client/rest/object.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { listApps } from "../apps/find_app.ts";
import { listServices } from "../apps/selection.ts";
import type { Cli } from "../cli.ts";
import { parseKubeconfig } from "../client/kubeconfig.ts";
import { openSession, readKubeconfig } from "../client/session.ts";
import type { CommandEntry } from "../command_entry.ts";
import { globalBooleanFlags, globalValueFlags } from "../global_flags.ts";
import { commandsOutsideTable } from "../help/pages.ts";
import { serverOnlyTerms } from "../help/server_only.ts";
import { commandTable } from "./all.ts";

const globalFlagNames = [...globalValueFlags, ...globalBooleanFlags, "--help"].filter((flag) => flag.startsWith("--"));

/** The timeout for listing object names. It is short because the user is waiting at the shell prompt. */
const timeoutMs = 2000;
const metadataOnlyAccept = "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io,application/json";

/**
 * Defines the hidden `__complete` command, which the shell completion scripts call. It prints the candidates for the
 * last argument after "--", one per line.
 */
export function define(cli: Cli) {
  return new Command().argument("[word...]").action(async () => {
    // Drop the "=" words, which occur because Bash splits "--flag=value" into three words.
    const words = (cli.afterDash ?? []).filter((word, index, all) => word !== "=" || index === all.length - 1);
    const prefix = words.at(-1) === "=" ? "" : (words.at(-1) ?? "");
    // Ignore errors, because they would garble the shell prompt. The user sees them when running the completed command.
    const found = await candidates(cli, words.slice(0, -1), prefix).catch(() => []);
    const hidden = cli.env.isClient ? serverOnlyTerms(words.slice(0, -1)) : [];
    for (const word of [...new Set(found)].sort())
      if (word.startsWith(prefix) && !hidden.includes(word)) await cli.print(word);
  });
}

interface ParsedLine {
  readonly entry: CommandEntry | undefined;
  /** The positional arguments between the command and the word being completed. */
  readonly args: readonly string[];
  readonly flags: ReadonlyMap<string, string>;
  /** The flag whose value is being completed, if any. */
  readonly pendingFlag: string | undefined;
}

async function candidates(cli: Cli, precedingWords: readonly string[], prefix: string): Promise<readonly string[]> {
  const line = await parseLine(cli, precedingWords);
  // Someone who may see only an app cannot list anything else.
  const lists = await Promise.allSettled([appNames(cli, line, prefix), otherCandidates(cli, line, prefix)]);
  return lists.flatMap((list) => (list.status === "fulfilled" ? list.value : []));
}

async function appNames(cli: Cli, { entry, args, flags, pendingFlag }: ParsedLine, prefix: string): Promise<string[]> {
  const isFirstArgument = args.length === 0 && pendingFlag === undefined && !prefix.startsWith("-");
  if (entry?.completesApps === undefined || !isFirstArgument) return [];
  const globalFlags = { ...sessionFlagsOf(flags), requestTimeoutMs: timeoutMs };
  const session = await openSession(cli.env, globalFlags, () => undefined);
  const connected = { ...cli, flags: globalFlags, session: async () => session };
  const apps = await listApps(connected);
  const app = entry.completesApps === "services" && apps.find(({ id }) => prefix.startsWith(`${id.name}/`));
  const names = app
    ? (await listServices(connected, app)).map(({ name }) => `${app.id.name}/${name}`)
    : apps.map(({ id }) => id.name);
  // The shell inserts a candidate as it is, and an app's editors can write its record.
  return names.filter((name) => /^[\w./-]+$/.test(name));
}

const sessionFlagsOf = (flags: ReadonlyMap<string, string>) => ({
  namespace: flags.get("--namespace"),
  kubeconfig: flags.get("--kubeconfig"),
  context: flags.get("--context"),
});

async function otherCandidates(cli: Cli, line: ParsedLine, prefix: string): Promise<readonly string[]> {
  const { entry, args, flags, pendingFlag } = line;
  if (pendingFlag === "--namespace") return objectNames(cli, cli.kinds.byName("namespaces"), flags);
  if (pendingFlag === "--context") return contextNames(cli, flags);
  if (pendingFlag === "--output")
    return ["json", "yaml", "name", "wide", "jsonpath=", "custom-columns=", "go-template="];
  if (pendingFlag !== undefined) return [];
  if (prefix.startsWith("-"))
    return [...globalFlagNames, ...(await optionsOf(cli, entry)).flatMap(({ long }) => long ?? [])];
  const subcommands = entry === undefined ? commandTable : entry.subcommands;
  const subcommandNames = args.length > 0 ? [] : (subcommands ?? []).map(({ name }) => name);
  if (entry === undefined)
    return args.length > 0 ? [] : [...subcommandNames, ...commandsOutsideTable.map(({ name }) => name)];
  const slash = prefix.indexOf("/");
  const prefixKind = slash > 0 ? cli.kinds.byName(prefix.slice(0, slash)) : undefined;
  switch (entry.completes) {
    case "types":
      return args.length === 0 ? resourceTypes(cli) : [];
    case "contexts":
      return args.length === 0 ? contextNames(cli, flags) : [];
    case "nodes":
      return objectNames(cli, nodeKind, flags);
    case "pods":
      if (prefixKind !== undefined)
        return (await objectNames(cli, prefixKind, flags)).map((name) => prefix.slice(0, slash + 1) + name);
      return args.length === 0 ? objectNames(cli, podKind, flags) : [];
    case "objects": {
      if (prefixKind !== undefined)
        return (await objectNames(cli, prefixKind, flags)).map((name) => prefix.slice(0, slash + 1) + name);
      const [first] = args;
      if (first === undefined) return [...subcommandNames, ...resourceTypes(cli)];
      return first.includes("/") ? [] : objectNames(cli, cli.kinds.byName(first), flags);
    }
    default:
      return subcommandNames;
  }
}

async function contextNames(cli: Cli, flags: ReadonlyMap<string, string>): Promise<string[]> {
  const { path, content } = await readKubeconfig(cli.env, { kubeconfig: flags.get("--kubeconfig") });
  return parseKubeconfig(path, content).contexts.map(({ name }) => name);
}

function resourceTypes(cli: Cli): string[] {
  return cli.kinds.kinds
    .filter(({ verbs }) => verbs === undefined || verbs.includes("list"))
    .map(({ plural }) => plural);
}

async function optionsOf(cli: Cli, entry: CommandEntry | undefined) {
  return entry?.load === undefined ? [] : (await entry.load()).define(cli).options.filter(({ hidden }) => !hidden);
}

async function parseLine(cli: Cli, words: readonly string[]): Promise<ParsedLine> {
  let entry: CommandEntry | undefined;
  let table: readonly CommandEntry[] = commandTable;
  const args: string[] = [];
  const flags = new Map<string, string>();
  let pendingFlag: string | undefined;
  for (const word of words) {
    if (pendingFlag !== undefined) {
      flags.set(pendingFlag, word);
      pendingFlag = undefined;
    } else if (word.startsWith("-")) {
      const [name = "", value] = word.split("=");
      const option = (await optionsOf(cli, entry)).find(({ long, short }) => long === name || short === name);
      const long = option?.long ?? (name === "-n" ? "--namespace" : name);
      const takesValue = option?.required === true || globalValueFlags.includes(long);
      if (value !== undefined) flags.set(long, value);
      else if (takesValue) pendingFlag = long;
    } else {
      const found =
        args.length > 0 ? undefined : table.find(({ name, aliases }) => name === word || aliases?.includes(word));
      if (found === undefined) args.push(word);
      else {
        entry = found;
        table = found.subcommands ?? [];
      }
    }
  }
  return { entry, args, flags, pendingFlag };
}

async function objectNames(cli: Cli, kind: AnyKind | undefined, flags: ReadonlyMap<string, string>): Promise<string[]> {
  if (kind === undefined) return [];
  const { api, namespace } = await openSession(cli.env, sessionFlagsOf(flags), () => undefined);
  const timeout = new AbortController();
  const timer = cli.env.clock.schedule(timeoutMs, () => timeout.abort());
  try {
    const request = {
      method: "GET",
      path: resourcePath(kind, namespace),
      accept: metadataOnlyAccept,
      query: [["limit", "500"]],
    } as const;
    return listItems(await api.json(request, timeout.signal)).flatMap(({ metadata }) => metadata?.name ?? []);
  } finally {
    timer.cancel();
  }
}
