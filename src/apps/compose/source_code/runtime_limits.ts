/** The variables that make the runtime of a generated Dockerfile follow `--memory` and `--cpus`. */
import { cpusOf, mebibytesOf } from "../../../wherry_api/deploy/limit_values.ts";
import { objectName } from "../project/names.ts";
import { recipesOf } from "./generated_dockerfile.ts";

type Values = Readonly<Record<string, string>>;

interface LimitedApp {
  readonly dockerfile: { readonly text: string };
  readonly variables?: Values | undefined;
  readonly memory?: Values | undefined;
  readonly cpus?: Values | undefined;
}

export const defaultApacheWorkers = 16;

const runtimeVariableNames = ["NODE_OPTIONS", "GOMEMLIMIT", "GOMAXPROCS", "WEB_CONCURRENCY"] as const;

export const isRuntimeVariable = (name: string): boolean => runtimeVariableNames.some((one) => one === name);

/**
 * Returns entries for the service's `environment`. The owner's variables, and the ENV lines of an edited Dockerfile,
 * win. ../../dockerfiles/DESIGN.md says what each runtime does by itself.
 */
export function runtimeVariables({ dockerfile, variables = {}, memory, cpus }: LimitedApp, service: string): Values {
  const valueIn = (values: Values = {}) =>
    Object.entries(values).find(([key]) => key !== "*" && objectName(key) === objectName(service))?.[1] ?? values["*"];
  const mib = mebibytesOf(valueIn(memory) ?? "");
  const cores = cpusOf(valueIn(cpus) ?? "");
  const [recipe] = recipesOf(dockerfile.text);
  const lastStage = dockerfile.text.split(/^[ \t]*FROM\s/im).at(-1) ?? "";
  const ownLines = lastStage.replace(new RegExp(`WEB_CONCURRENCY=${defaultApacheWorkers}\\b`), "");
  const wanted = {
    // Of two options, Node.js takes the later.
    NODE_OPTIONS:
      recipe === "node" &&
      mib &&
      `--max-old-space-size=${heapMib(mib)}${variables.NODE_OPTIONS ? " $NODE_OPTIONS" : ""}`,
    GOMEMLIMIT: recipe === "go" && mib && !variables.GOMEMLIMIT && `${Math.floor(mib * 0.9)}MiB`,
    GOMAXPROCS: recipe === "go" && cores && !variables.GOMAXPROCS && `${Math.ceil(cores)}`,
    WEB_CONCURRENCY: recipe === "php" && mib && !variables.WEB_CONCURRENCY && `${apacheWorkers(mib)}`,
  } satisfies Record<(typeof runtimeVariableNames)[number], unknown>;
  return Object.fromEntries(
    Object.entries(wanted).flatMap(([name, value]) => (value && !ownLines.includes(name) ? [[name, value]] : [])),
  );
}

/** Leaves a quarter, or 96 MiB, to buffers, compiled code and npm, but never more than half. */
const heapMib = (limit: number) => Math.floor(Math.max(limit / 2, Math.min(limit * 0.75, limit - 96)));

/** Allows 32 MiB for each request, and 64 MiB for Apache and OPcache. With one worker, an app could not call itself. */
const apacheWorkers = (limit: number) => Math.max(2, Math.min(defaultApacheWorkers, Math.floor((limit - 64) / 32)));
