import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { quoted } from "../../wherry_api/deploy/shell_argument.ts";
import type { Subject } from "./observation.ts";

/** Builds a wherry command line, quoted so that it can be pasted into a shell. */
export function wherryCommand(args: readonly string[], namespace?: string | undefined): string {
  const all = namespace === undefined ? args : [...args, "-n", namespace];
  return ["wherry", ...all].map(quoted).join(" ");
}

export interface AppRef {
  readonly name: string;
  readonly namespace: string;
}

/** An app in the namespace of its own name is found without -n. */
export const namespaceToName = ({ name, namespace }: AppRef) =>
  namespace === name.replaceAll("_", "-") ? undefined : namespace;

/** Builds a command that takes an app's name, such as "wherry rollback shop 3". */
export const appCommand = (verb: string, app: AppRef, ...args: readonly (string | number)[]): string =>
  wherryCommand([verb, app.name, ...args.map(String)], namespaceToName(app));

export const serviceCommand = (verb: string, app: AppRef, service: string, ...args: readonly string[]): string =>
  wherryCommand([verb, `${app.name}/${service}`, ...args], namespaceToName(app));

/** Sets a service's limit, in its app's directory. */
export const memoryCommand = (service: string): string => wherryCommand(["deploy", "--memory", `${service}=SIZE`]);

/** Builds a `wherry volume` command for all volumes of the app, or for the claim if it belongs to none. */
export const volumeCommand = (verb: string, app: AppRef | undefined, claim: AppRef, ...args: readonly string[]) =>
  app === undefined
    ? wherryCommand(["volume", verb, claim.name, ...args], claim.namespace)
    : wherryCommand(["volume", verb, "--app", app.name, ...args], namespaceToName(app));

interface Labelled {
  readonly metadata?: { readonly labels?: Readonly<Record<string, string>> | null | undefined } | undefined;
}

/** Names the workload as APP/SERVICE if `object`, any object of its app, belongs to a Compose project. */
export function workloadCommand(
  verb: string,
  workload: string,
  namespace: string | undefined,
  object: Labelled,
  ...args: readonly string[]
): string {
  // The container of `wherry run` has the project's label too, but is no service.
  const project = workload.startsWith("pod/") ? undefined : object.metadata?.labels?.[composeProjectLabel];
  if (project === undefined || namespace === undefined) return wherryCommand([verb, workload, ...args], namespace);
  return serviceCommand(verb, { name: project, namespace }, workload.replace(/^.*\//, ""), ...args);
}

export const whyCommand = (workload: string, namespace: string | undefined, object: Labelled): string =>
  workloadCommand("why", workload, namespace, object);

export { quoted };

/** Formats an object as a command argument, such as "deployment/web". */
export function resourceArgument({ typeName, name }: Pick<Subject, "typeName" | "name">): string {
  return `${typeName}/${name}`;
}
