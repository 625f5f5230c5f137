/** Splits one of Wherry's deploys into steps, by the events of the node's Docker. */
import { z } from "zod";
import type { UserShell } from "../../test/e2e/support/user_shell.ts";
import type { DeployResult } from "./measure.ts";

const DockerEvent = z.object({
  Type: z.string(),
  Action: z.string(),
  Actor: z.object({ Attributes: z.object({ name: z.string().default("") }) }),
  timeNano: z.coerce.number(),
});

/** Each step ends at the next event that matches, as "TYPE NAME ACTION". */
const steps: readonly (readonly [string, RegExp])[] = [
  ["webhook and look at the branch", /^container wherry-builder\S+ create/],
  ["fetch, check and start the builder", /^container wherry-builder\S+ exec_start.*docker-buildx/],
  ["build", /^container wherry-builder\S+ exec_die/],
  ["copy the new layers", /^image \S* (load|tag)/],
  ["read again, plan and apply", /^container k8s_POD_web\S+ create/],
  ["start the pod", /^container k8s_web_\S+ start/],
];
export const stepNames = [...steps.map(([name]) => name), "check it and route to it"];

/** The seconds of each step. Call it right after the deploy, because Docker keeps only 256 events. */
export async function timelineOf(shell: UserShell, { pushedAtMs, seconds }: DeployResult): Promise<number[]> {
  const [since, until] = [pushedAtMs / 1000, pushedAtMs / 1000 + seconds];
  const output = await shell.run(
    `docker events --since ${since.toFixed(3)} --until ${until.toFixed(3)} --format '{{json .}}'`,
  );
  const events = output
    .trim()
    .split("\n")
    .map((line) => DockerEvent.parse(JSON.parse(line)));
  const ends = [since];
  for (const { Type, Actor, Action, timeNano } of events)
    if (steps[ends.length - 1]?.[1].test(`${Type} ${Actor.Attributes.name} ${Action}`)) ends.push(timeNano / 1e9);
  if (ends.length <= steps.length)
    throw new Error(`no event ends the step "${stepNames[ends.length - 1]}":\n${output}`);
  return ends.map((start, index) => (ends[index + 1] ?? until) - start);
}
