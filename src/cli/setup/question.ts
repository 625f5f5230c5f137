/** Shows a plan, and asks the one question of `wherry setup`. */
import { swapSecretsWarning } from "../../cluster/installation/swap_plan.ts";
import { formatCapacity } from "../../lib/byte_size.ts";
import type { Cli } from "../cli.ts";
import { needsYes, UsageError, withFailure } from "../errors.ts";
import { askForConfirmation } from "../volumes/replica_prompts.ts";
import type { Package } from "./packages.ts";
import { type Plan, type SetupRequest, type Step, withArticle } from "./plan.ts";

export interface Answers {
  readonly yes?: boolean | undefined;
  readonly replace?: boolean | undefined;
}

export interface StepContext {
  readonly request: SetupRequest;
  readonly pkg: Package | undefined;
  /** The URL of the current cluster. Undefined without --role. */
  readonly server: string | undefined;
}

export function describeStep(step: Step, { request: { host }, pkg, server }: StepContext): string {
  switch (step.kind) {
    case "install": {
      const replaced = host.version === undefined ? "" : `, in place of ${host.version}`;
      return `Install ${pkg?.name} from ${pkg?.source}${replaced}`;
    }
    case "addSwap":
      return step.isRequired
        ? `Add a swap file. ${swapSecretsWarning}`
        : `Add a swap file, because this host has less than 1 GB of memory. ${swapSecretsWarning} To go without it, use --no-swap`;
    case "addPrograms":
      return `Install ${host.hasDocker ? "" : "Docker, "}restic and the other programs that Wherry uses, with apt`;
    case "tune":
      return "Apply the recommended settings for Docker, the kernel and the clock (NTP)";
    case "create":
      return "Create a new cluster, and start its service now and at boot";
    case "start":
      return "Start the server's service now and at boot";
    case "join":
      return `Join ${server} as ${withArticle(step.role)}, and start the service now and at boot`;
    case "enrol":
      return host.relay?.isActive === true
        ? `Record the relay ${step.address} in ${server}, and restart it if it has changed. A restart drops its connections`
        : `Start the relay on ports 80 and 443, and let the servers of ${server} dial ${step.address}`;
  }
}

/** Resolves to false if the owner declines. --yes alone does not take a relay that is in use. */
export async function confirmPlan(cli: Cli, plan: Plan, context: StepContext, answers: Answers): Promise<boolean> {
  const { steps, notes, replacements = [] } = plan;
  const { target, host } = context.request;
  const capacity = `${formatCapacity(host.memoryBytes)} of memory, ${formatCapacity(host.freeDiskBytes)} of free disk space`;
  await cli.print(`${target}: ${host.system}, ${host.architecture ?? host.machine}, ${capacity}`);
  if (steps.length > 0) await cli.print("\nChanges:");
  for (const step of steps) await cli.print(`  ${describeStep(step, context)}`);
  await cli.print("");
  for (const line of [...notes, ...replacements]) await cli.print(line);
  if (steps.length === 0) return true;

  const needsReplace = replacements.length > 0 && answers.replace !== true;
  if (answers.yes === true && !needsReplace) return true;
  if (cli.env.terminal.inputIsTerminal) return askForConfirmation(cli);
  const flags = needsReplace ? ["--yes", "--replace"] : ["--yes"];
  const offersSwap = steps.some((step) => step.kind === "addSwap" && !step.isRequired);
  const advice = `use ${flags.join(" ")}${offersSwap ? ", and --swap if you want the swap file" : ""}`;
  const message = `cannot ask for confirmation because standard input is not a terminal: ${advice}`;
  throw withFailure(new UsageError(message), { ...needsYes, flags });
}
