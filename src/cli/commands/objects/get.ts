import { Command, Option } from "@commander-js/extra-typings";
import type { Manifest } from "../../../apps/model/objects/manifest.ts";
import { type ApiRequest, query, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, kindSlashName, readAnyList } from "../../../client/rest/object.ts";
import { watchEvents } from "../../../client/rest/watch.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import { ageOf } from "../../../lib/duration.ts";
import { compareScalars } from "../../../lib/json/text.ts";
import { jsonPathValues } from "../../../lib/jsonpath.ts";
import type { Cli, Session } from "../../cli.ts";
import { ExitError, formatError, UsageError } from "../../errors.ts";
import {
  allNamespacesOption,
  collect,
  fieldSelectorOption,
  kustomizeOption,
  outputOption,
  parseInteger,
  selectorOption,
} from "../../flags.ts";
import { filterManifests } from "../../objects/manifest_filter.ts";
import { readManifests } from "../../objects/manifests.ts";
import { parseTargets } from "../../objects/resource_args.ts";
import { asList, type OutputFormat, outputFormat } from "../../output/formats.ts";
import {
  readTable,
  rowObject,
  type Table,
  type TableOptions,
  tableAcceptHeader,
  tableText,
} from "../../output/table.ts";

/** The target of one request: a list (no name) or a single object. */
interface GetRequest {
  readonly kind: AnyKind;
  readonly name: string | undefined;
  readonly namespace: string | undefined;
}

interface Flags {
  readonly selector?: string | undefined;
  readonly fieldSelector?: string | undefined;
  readonly sortBy?: string | undefined;
  readonly chunkSize: number;
  readonly ignoreNotFound?: true | undefined;
  readonly subresource?: string | undefined;
  readonly watchOnly?: true | undefined;
}

export function define(cli: Cli) {
  return new Command()
    .description("List objects, or show objects by name")
    .argument("[target...]", "TYPE [NAME...] or TYPE/NAME...")
    .addOption(outputOption)
    .addOption(new Option("--template <template>", "Template for -o go-template and -o jsonpath"))
    .addOption(allNamespacesOption)
    .addOption(selectorOption)
    .addOption(fieldSelectorOption)
    .option(
      "-f, --filename <file>",
      "Select the objects listed in a file, directory or URL, or - for standard input",
      collect,
    )
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .option("-w, --watch", "Keep watching for changes after listing")
    .option("--watch-only", "Watch for changes without listing first")
    .option("--show-labels", "Show all labels in the last column")
    .option("-L, --label-columns <labels>", "Show these labels as columns")
    .option("--no-headers", "Do not print column headers")
    .option("--show-kind", "Prefix each name with its kind")
    .option("--sort-by <path>", "Sort by a JSONPath such as .metadata.creationTimestamp")
    .option("--ignore-not-found", "Do not fail if an object does not exist")
    .option("--show-managed-fields", "Include metadata.managedFields")
    .option("--chunk-size <number>", "Maximum number of objects to fetch per request", parseInteger, 500)
    .option("--subresource <name>", "Show this subresource: status or scale")
    .option("--raw <path>", "Print the server's raw response to GET PATH")
    .addHelpText("after", "\nExample:\n  wherry get pods -A -o wide")
    .action(async (args, flags) => {
      if (flags.raw !== undefined) return printRaw(cli, args, flags.raw);
      const format = await outputFormat(cli, flags);
      const requests = await parseRequests(cli, args, flags);
      const hasListRequest = requests.some(({ name }) => name === undefined);
      if (hasListRequest && flags.subresource !== undefined)
        throw new UsageError("subresource cannot be used when bulk resources are specified: name an object");
      if (!hasListRequest && flags.fieldSelector)
        await cli.warn("warning: --field-selector has no effect with names or -f");
      const session = await cli.session();
      const tableOptions: TableOptions = {
        wide: format.type === "table" && format.wide,
        headers: flags.headers,
        withNamespace: flags.allNamespaces === true,
        showLabels: flags.showLabels === true,
        labelColumns: (flags.labelColumns ?? "").split(",").filter((label) => label !== ""),
        // At this point, `prefix` only records whether --show-kind is set. `printTables` and `watch` replace "yes" with
        // the real prefix, such as "pod/".
        prefix: flags.showKind === true ? "yes" : "",
        colour: useColour(cli),
      };
      if (flags.watch === true || flags.watchOnly === true)
        return watch(cli, session, requests, format, flags, tableOptions);
      if (format.type !== "table") return printObjects(cli, session, requests, format, flags, hasListRequest);
      return printTables(cli, session, requests, flags, tableOptions);
    });
}

async function printRaw(cli: Cli, args: readonly string[], raw: string): Promise<void> {
  if (args.length > 0) throw new UsageError("arguments may not be passed when --raw is specified");
  if (!raw.startsWith("/")) throw new UsageError(`--raw requires a path such as /readyz?verbose, not "${raw}"`);
  const [path = "", ...search] = raw.split("?");
  const { api } = await cli.session();
  const params = [...new URLSearchParams(search.join("?"))];
  for await (const chunk of await api.stream({ method: "GET", path, query: params, accept: "*/*" }))
    await cli.env.terminal.write(chunk);
}

interface TargetFlags {
  readonly filename?: readonly string[] | undefined;
  readonly recursive?: true | undefined;
  readonly allNamespaces?: true | undefined;
  readonly selector?: string | undefined;
  readonly watch?: true | undefined;
  readonly watchOnly?: true | undefined;
}

/**
 * Replaces each manifest's object with the live object, so that -l can match the live labels. If a live object cannot
 * be read, the manifest is left unchanged. The error need not be reported here, because the command reads every
 * selected object again.
 */
async function withLiveObjects({ api }: Session, manifests: readonly Manifest[]): Promise<Manifest[]> {
  const result: Manifest[] = [];
  for (const manifest of manifests)
    try {
      const path = resourcePath(manifest.kind, manifest.namespace, manifest.name);
      result.push({ ...manifest, object: anyObject(await api.json({ method: "GET", path })) });
    } catch {
      result.push(manifest);
    }
  return result;
}

async function parseRequests(cli: Cli, args: readonly string[], flags: TargetFlags): Promise<GetRequest[]> {
  if (flags.filename !== undefined) {
    if (args.length > 0)
      throw new UsageError(
        "when paths, URLs, or stdin is provided as resource input, you may not specify resource arguments as well",
      );
    const { namespace } = await cli.session();
    const manifests = await readManifests(cli, flags.filename, { recursive: flags.recursive === true, namespace });
    if (!flags.selector) return [...manifests];
    // For a watch, match the labels in the file, because the live object may get matching labels only later. The server
    // applies the selector to the watch events.
    if (flags.watch === true || flags.watchOnly === true) return filterManifests(manifests, flags.selector);
    return filterManifests(await withLiveObjects(await cli.session(), manifests), flags.selector);
  }
  const allNamespaces = flags.allNamespaces === true;
  const requests: GetRequest[] = [];
  // Parse the arguments before connecting, so that a typo is reported even if there is no kubeconfig.
  for (const { kind, names } of parseTargets(cli.kinds, args, "get")) {
    if (names.length > 0 && allNamespaces && kind.namespaced)
      throw new UsageError("a resource cannot be retrieved by name across all namespaces");
    if (names.length > 0 && flags.selector !== undefined)
      throw new UsageError("name cannot be provided when a selector is specified");
    const namespace = !kind.namespaced || allNamespaces ? undefined : (await cli.session()).namespace;
    for (const name of names.length > 0 ? names : [undefined]) requests.push({ kind, name, namespace });
  }
  return requests;
}

function useColour(cli: Cli): boolean {
  const { NO_COLOR, TERM } = cli.env.environment;
  return cli.env.terminal.outputIsTerminal && !NO_COLOR && TERM !== "dumb";
}

function selectorsOf(flags: Flags) {
  return { labelSelector: flags.selector, fieldSelector: flags.fieldSelector };
}

function apiRequest({ kind, name, namespace }: GetRequest, flags: Flags): ApiRequest {
  const subresourcePath = flags.subresource === undefined ? [] : [flags.subresource];
  if (name !== undefined) return { method: "GET", path: resourcePath(kind, namespace, name, ...subresourcePath) };
  return { method: "GET", path: resourcePath(kind, namespace), query: query(selectorsOf(flags)) };
}

async function fetchTable(cli: Cli, { api }: Session, request: GetRequest, flags: Flags): Promise<Table> {
  const base = apiRequest(request, flags);
  const age = (timestamp: string | undefined) => ageOf(timestamp, cli.env.clock.now());
  const includeObjectQuery = query({ includeObject: flags.sortBy === undefined ? undefined : "Object" });
  if (request.name !== undefined)
    return readTable(await api.json({ ...base, accept: tableAcceptHeader, query: includeObjectQuery }), age);
  let table: Table | undefined;
  let continueToken: string | undefined;
  do {
    const pageQuery = query({ limit: flags.chunkSize, continue: continueToken });
    const response = await api.json({
      ...base,
      accept: tableAcceptHeader,
      query: [...(base.query ?? []), ...includeObjectQuery, ...pageQuery],
    });
    const next = readTable(response, age);
    table = table === undefined ? next : { ...table, rows: [...table.rows, ...next.rows], metadata: next.metadata };
    continueToken = next.metadata.continue;
  } while (continueToken !== undefined && continueToken !== "");
  if (flags.sortBy !== undefined) table = { ...table, rows: sortedBy(table.rows, flags.sortBy, rowObject) };
  return table;
}

function sortedBy<T>(items: readonly T[], path: string, objectOf: (item: T) => unknown): T[] {
  const key = (item: T) => jsonPathValues(path, objectOf(item))[0];
  return [...items].sort((a, b) => {
    const left = key(a);
    const right = key(b);
    return compareScalars(left, right) ?? compareScalars(String(left ?? ""), String(right ?? "")) ?? 0;
  });
}

/**
 * Runs every request and collects the results and the failures. After printing the results, call the returned
 * `reportFailures`, which prints any failures and then makes the command exit with 1.
 */
async function readEach<T>(
  cli: Cli,
  requests: readonly GetRequest[],
  flags: Flags,
  read: (request: GetRequest) => Promise<T>,
) {
  const results: { readonly request: GetRequest; readonly result: T }[] = [];
  const failures: string[] = [];
  for (const request of requests) {
    try {
      results.push({ request, result: await read(request) });
    } catch (error) {
      if (isNotFound(error) && flags.ignoreNotFound === true) continue;
      if (requests.length === 1) throw error;
      failures.push(formatError(error));
    }
  }
  return {
    results,
    reportFailures: async () => {
      for (const failure of failures) await cli.warn(failure);
      if (failures.length > 0) throw new ExitError(1);
    },
  };
}

async function printTables(
  cli: Cli,
  session: Session,
  requests: readonly GetRequest[],
  flags: Flags,
  tableOptions: TableOptions,
): Promise<void> {
  const kinds = new Set(requests.map(({ kind }) => kind));
  const { results, reportFailures } = await readEach(cli, requests, flags, (request) =>
    fetchTable(cli, session, request, flags),
  );
  const tables: { kind: AnyKind; table: Table }[] = [];
  for (const { request, result } of results) {
    if (result.rows.length === 0) continue;
    const last = tables.at(-1);
    if (last?.kind === request.kind) last.table = { ...last.table, rows: [...last.table.rows, ...result.rows] };
    else tables.push({ kind: request.kind, table: result });
  }
  for (const [index, { kind, table }] of tables.entries()) {
    const prefix = kinds.size > 1 || tableOptions.prefix !== "" ? kindSlashName(kind, "") : "";
    if (index > 0 && tableOptions.headers) await cli.print("");
    await cli.env.terminal.write(
      tableText(table, { ...tableOptions, prefix, withNamespace: tableOptions.withNamespace && kind.namespaced }),
    );
  }
  if (tables.length === 0 && (results.length > 0 || requests.length === 0) && flags.ignoreNotFound !== true) {
    const isClusterWide = requests.some(({ kind, namespace }) => !kind.namespaced || namespace === undefined);
    await cli.warn(isClusterWide ? "No resources found" : `No resources found in ${session.namespace} namespace.`);
  }
  await reportFailures();
}

async function readObjects({ api }: Session, request: GetRequest, flags: Flags): Promise<readonly AnyObject[]> {
  if (request.name === undefined)
    return (await readAnyList(api, request.kind, request.namespace, selectorsOf(flags))).items;
  return [anyObject(await api.json(apiRequest(request, flags)))];
}

async function printObjects(
  cli: Cli,
  session: Session,
  requests: readonly GetRequest[],
  format: Exclude<OutputFormat, { type: "table" }>,
  flags: Flags,
  hasListRequest: boolean,
): Promise<void> {
  const { results, reportFailures } = await readEach(cli, requests, flags, (request) =>
    readObjects(session, request, flags),
  );
  const found = results.flatMap(({ request, result }) => result.map((object) => ({ kind: request.kind, object })));
  const sorted = flags.sortBy === undefined ? found : sortedBy(found, flags.sortBy, ({ object }) => object);
  const objects = sorted.map(({ object }) => object);
  if (format.type === "name") {
    for (const { kind, object } of sorted) await cli.print(kindSlashName(kind, object.metadata?.name ?? ""));
  } else if (hasListRequest || requests.length !== 1)
    await cli.env.terminal.write(await format.render(asList(objects)));
  else if (objects[0] !== undefined) await cli.env.terminal.write(await format.render(objects[0]));
  await reportFailures();
}

async function watch(
  cli: Cli,
  session: Session,
  requests: readonly GetRequest[],
  format: OutputFormat,
  flags: Flags,
  baseOptions: TableOptions,
): Promise<void> {
  const [request, ...others] = requests;
  if (request === undefined || others.length > 0)
    throw new UsageError(
      "watch is only supported on individual resources and resource collections - more than 1 resource was found",
    );
  const table = await fetchTable(cli, session, request, flags);
  let tableOptions: TableOptions = {
    ...baseOptions,
    withNamespace: baseOptions.withNamespace && request.kind.namespaced,
    prefix: baseOptions.prefix === "" ? "" : kindSlashName(request.kind, ""),
  };
  const printedRows: Table["rows"] = [];
  let columns = table.columnDefinitions;
  /**
   * Formats new rows together with the earlier ones, so that columns keep their widths, and prints only the new rows.
   */
  const showRows = async (rows: Table["rows"]) => {
    const printedLineCount =
      printedRows.length === 0
        ? 0
        : tableText({ columnDefinitions: columns, rows: printedRows }, tableOptions).split("\n").length - 1;
    printedRows.push(...rows);
    const text = tableText({ columnDefinitions: columns, rows: printedRows }, tableOptions)
      .split("\n")
      .slice(printedLineCount);
    await cli.env.terminal.write(text.join("\n"));
    // Drop old rows to limit memory use. The recent rows are enough to determine the column widths.
    if (printedRows.length > 500) {
      printedRows.splice(0, 250);
      tableOptions = { ...tableOptions, headers: false };
    }
  };
  let isFirstObject = true;
  const showObject = async (object: AnyObject) => {
    if (format.type !== "text") return cli.print(kindSlashName(request.kind, object.metadata?.name ?? ""));
    const render = isFirstObject ? format.render : (format.renderSubsequent ?? format.render);
    isFirstObject = false;
    await cli.env.terminal.write(await render(object));
  };
  if (flags.watchOnly !== true) {
    if (format.type === "table") await showRows(table.rows);
    else {
      const objects = await readObjects(session, request, flags).catch((error: unknown) => {
        if (isNotFound(error)) return [];
        throw error;
      });
      const sorted = flags.sortBy === undefined ? objects : sortedBy(objects, flags.sortBy, (object) => object);
      for (const object of sorted) await showObject(object);
    }
  }
  const resourceVersion =
    table.metadata.resourceVersion ?? String(rowObject(table.rows[0] ?? {}).metadata?.resourceVersion ?? "");
  // One object's version can be older than the server's history, so its watch starts with the current state.
  const watchParams = {
    ...selectorsOf(flags),
    ...(request.name === undefined ? { resourceVersion } : { fieldSelector: `metadata.name=${request.name}` }),
  };
  const events = watchEvents(session.api, {
    method: "GET",
    path: resourcePath(request.kind, request.namespace),
    query: query(watchParams),
    accept: format.type === "table" ? tableAcceptHeader : "application/json",
  });
  for await (const { type, object } of events) {
    if (type === "BOOKMARK") continue;
    if (request.name !== undefined && anyObject(object).metadata?.resourceVersion === resourceVersion) continue;
    if (format.type !== "table") await showObject(anyObject(object));
    else {
      const change = readTable(object, (timestamp) => ageOf(timestamp, cli.env.clock.now()));
      if (change.columnDefinitions.length > 0) columns = change.columnDefinitions;
      await showRows(change.rows);
    }
  }
}
