/** The tools of `wherry mcp`, and the command line that each stands for. */
import { z } from "zod";
import { isRecord } from "../../lib/record.ts";

export interface Call {
  readonly argv: readonly string[];
  /** The app whose values are masked. */
  readonly app?: string;
  /** The variables that the call sets. They follow `argv`, and are never repeated. */
  readonly variables?: Readonly<Record<string, string>> | undefined;
  /** The first line of a page to return. */
  readonly fromLine?: number | undefined;
}

export interface Tool {
  readonly description: string;
  /** A "report" may quote the app's output, a "log" is that output, and a "change" prints the events of `-o json`. */
  readonly output: "list" | "report" | "log" | "change" | "page";
  readonly arguments: z.ZodObject;
  /** Parses `arguments`, after it has dropped the empty ones and converted those with only one reading. */
  readonly input: z.ZodType;
  callOf(input: unknown): Call;
}

function tool<Shape extends z.ZodRawShape>(
  output: Tool["output"],
  description: string,
  shape: Shape,
  callOf: (input: z.infer<z.ZodObject<Shape, z.core.$strict>>) => Call,
): Tool {
  const schema = z.strictObject(shape);
  const input = z.preprocess((given) => withExpectedTypes(schema, withoutEmptyArguments(given)), schema);
  return { output, description, arguments: schema, input, callOf: (given) => callOf(input.parse(given)) };
}

/** Some agents fill every optional argument. As a flag, an empty value would remove a setting. */
function withoutEmptyArguments(given: unknown): unknown {
  const isEmpty = (value: unknown) => value === null || (typeof value === "string" && value.trim() === "");
  return isRecord(given) ? Object.fromEntries(Object.entries(given).filter(([, value]) => !isEmpty(value))) : given;
}

/** Agents send "50" for a number, and 3000 for a variable's value. A refusal would only cost them a call. */
function withExpectedTypes(schema: z.core.SomeType | undefined, given: unknown): unknown {
  if (schema instanceof z.ZodOptional || schema instanceof z.ZodDefault)
    return withExpectedTypes(schema.unwrap(), given);
  if (schema instanceof z.ZodNumber && typeof given === "string" && /^\d+$/.test(given)) return Number(given);
  if (schema instanceof z.ZodBoolean && (given === "true" || given === "false")) return given === "true";
  // JSON's parser does not keep the digits of other numbers: 3.10 has become 3.1.
  if (schema instanceof z.ZodString && (Number.isSafeInteger(given) || typeof given === "boolean"))
    return String(given);
  if (!isRecord(given) || !(schema instanceof z.ZodObject || schema instanceof z.ZodRecord)) return given;
  const schemaOf = (key: string) => (schema instanceof z.ZodObject ? schema.shape[key] : schema.valueType);
  return Object.fromEntries(
    Object.entries(given).map(([key, value]) => [key, withExpectedTypes(schemaOf(key), value)]),
  );
}

/** Joins each value to its flag, so that no value is read as another flag. */
const flags = (values: Readonly<Record<string, string | number | boolean | undefined>>) =>
  Object.entries(values).flatMap(([flag, value]) =>
    value === undefined || value === false ? [] : value === true ? `--${flag}` : `--${flag}=${value}`,
  );

const name = z.string().regex(/^\w[\w.-]*$/);
const app = name.describe("The app's name");
const service = name.optional().describe("Only this service");
const since = z.string().optional().describe("Such as 30m or 2d");
const release = z.int().min(1).max(1e9).optional();
const dryRun = z.boolean().optional().describe("Only show what would change");
const wait = z.boolean().optional().describe("Also wait a minute for the verdict of the release's trial");

const target = (one: { app: string; service?: string | undefined }) => [one.app, one.service].filter(Boolean).join("/");
const numbered = (number: number | undefined) => (number === undefined ? [] : [String(number)]);

export const tools: Readonly<Record<string, Tool>> = {
  apps: tool("list", "List the apps that you may see, with their health, URL and release.", {}, () => ({
    argv: ["apps"],
  })),
  status: tool("report", "Show an app's health, URLs, release and services.", { app }, ({ app }) => ({
    app,
    argv: ["status", app],
  })),
  why: tool(
    "report",
    "Explain why an app fails or has failed, and how to fix it. Use this before reading logs.",
    { app, service, since },
    (input) => ({ app: input.app, argv: ["why", target(input), ...flags({ since: input.since })] }),
  ),
  logs: tool(
    "log",
    "Return the last lines that an app has printed in the past week, also in crashed or replaced containers.",
    {
      app,
      service,
      since,
      until: since,
      grep: z.string().optional().describe("Only lines that contain this text"),
      requests: z.boolean().optional().describe("Return the visitors' requests instead"),
      status: z.string().optional().describe("Return the requests with this status, such as 5xx"),
      tail: z.int().min(1).max(1000).default(100),
    },
    // --until makes it a search, which can leave out the output of runs.
    ({ app, service, until = "0s", ...search }) => ({
      app,
      argv: ["logs", target({ app, service }), ...flags({ ...search, until })],
    }),
  ),
  releases: tool(
    "report",
    "List an app's releases, or show one with its changes, its build log and the log of its failure.",
    { app, release },
    ({ app, release }) => ({ app, argv: ["releases", app, ...numbered(release)] }),
  ),
  variables: tool(
    "list",
    "List the names of an app's variables, and the services that get them.",
    { app },
    ({ app }) => ({
      app,
      argv: ["env", app],
    }),
  ),
  deploy: tool(
    "change",
    "Build and deploy a directory, and wait until it serves. The app keeps its settings and variables: a local .env does not replace them. The build leaves out that .env and the files that Git ignores, unless the person has chosen otherwise. A release that fails is rolled back, unless it may have changed the data in a volume: then ask the person before you roll back. Can take minutes.",
    {
      app,
      directory: z
        .string()
        .regex(/^([/\\]|[A-Za-z]:)/, "expected an absolute path")
        .describe("Absolute path of the app's source code, Dockerfile or Compose file"),
      file: z.string().optional().describe("Compose file or Dockerfile in it, if not the usual one"),
      port: z.int().min(1).max(65_535).optional().describe("Change the port on which the app listens"),
      memory: z.string().optional().describe("Memory limit: 512M, SERVICE=1G, or SERVICE- to remove one"),
      cpus: z.union([z.string(), z.number()]).optional().describe("CPU limit in cores, written like memory"),
      add_domain: z
        .string()
        .regex(/^[a-z0-9][a-z0-9.-]*[a-z0-9]$/)
        .optional(),
      drop_failed_flags: z.boolean().optional().describe("Forget the settings of the last deploy, if it failed"),
      dry_run: dryRun,
      wait,
    },
    ({ app, directory, add_domain: domain, drop_failed_flags, dry_run, ...rest }) => ({
      app,
      argv: [
        ...["deploy", directory],
        ...flags({ name: app, ...rest, host: domain && `+${domain}` }),
        ...flags({ "drop-failed-flags": drop_failed_flags, "dry-run": dry_run }),
      ],
    }),
  ),
  set_variables: tool(
    "change",
    "Set or remove variables, and deploy the running version with them. Never ask the person for a secret: they can set it with `wherry env APP NAME=VALUE`.",
    { app, set: z.record(name, z.string()).optional(), remove: z.array(name).optional(), wait },
    ({ app, set = {}, remove = [], wait }) => {
      if (Object.keys(set).length + remove.length === 0) throw new Error("name a variable in set or in remove");
      return { app, variables: set, argv: ["env", app, ...flags({ wait }), ...remove.map((one) => `${one}-`)] };
    },
  ),
  rollback: tool(
    "change",
    "Restore the code and variables of an earlier release, by default the previous one that worked. Data stays as it is. It names the variables that it changes. If it would bring back a replaced password or allow-list, or a variable that someone else has changed, it is left to the person.",
    { app, release, dry_run: dryRun },
    ({ app, release, dry_run }) => ({
      app,
      argv: ["rollback", app, ...numbered(release), ...flags({ "dry-run": dry_run })],
    }),
  ),
  restart: tool(
    "change",
    "Replace an app's containers, with the same code and settings. Does not start a stopped service.",
    { app, service },
    (input) => ({
      app: input.app,
      argv: ["restart", target(input)],
    }),
  ),
  manual: tool(
    "page",
    "Read Wherry's manual. Without arguments, list its topics.",
    {
      topic: z.string().regex(/^\w/).optional().describe("PAGE or PAGE#SECTION"),
      search: z.string().optional().describe("Words to find, instead of a topic"),
      from_line: z.int().min(1).optional().describe("Continue a long page here"),
    },
    ({ topic, search, from_line: fromLine }) => {
      if (topic !== undefined && search !== undefined) throw new Error("give either topic or search");
      const words = search === undefined ? [topic ?? "--list"] : ["--search", search.replace(/^[\s-]+/, "")];
      return { fromLine, argv: ["manual", ...words] };
    },
  ),
};
