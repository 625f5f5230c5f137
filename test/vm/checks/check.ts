/** The interface of the VM checks, and their shared helpers. */

import { until } from "../node_on_vm.ts";
import type { VirtualMachine, VirtualMachineOptions } from "../virtual_machine.ts";

export interface CheckContext {
  /** Runs a node, the pod `asker`, and nginx behind the Service `web`. */
  readonly machine: VirtualMachine;
  /** What it was made with: for another one on its network. */
  readonly options: VirtualMachineOptions & { readonly lan: NonNullable<VirtualMachineOptions["lan"]> };
}

export interface Check {
  /** For the command line. */
  readonly name: string;
  /** What is true when it passes. */
  readonly description: string;
  /** Rejects where it is not. Leaves the scene working for the next one. */
  run(scene: CheckContext): Promise<void>;
}

/** Of the machine on the network that machines share. */
export const lanAddress = (host: number) => `192.0.2.${host}`;

export function apply(machine: VirtualMachine, ...items: readonly object[]): Promise<string> {
  return machine.run("wherry apply -f -", JSON.stringify({ apiVersion: "v1", kind: "List", items }));
}

/** A pod of one busybox, which sleeps unless `container` says otherwise. */
export function pod(name: string, spec: object = {}, container: object = {}): object {
  const containers = [{ name: "c", image: "busybox:1.36", command: ["sleep", "86400"], ...container }];
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name },
    spec: { terminationGracePeriodSeconds: 1, containers, ...spec },
  };
}

/** Until the output of a command of the machine matches. */
export async function untilOutputMatches(machine: VirtualMachine, command: string, pattern: RegExp): Promise<void> {
  await until(`${pattern} from "${command}"`, async () => {
    const output = await machine.run(command);
    if (!pattern.test(output)) throw new Error(`unexpected output: ${output}`);
    return true;
  });
}

/** Until a pod finds the Service `web` by its name and gets its page, and reaches the API. */
export async function untilServed(machine: VirtualMachine, from = "asker"): Promise<void> {
  const ask = "wget -qO- http://web && nc -w 20 kubernetes.default 443 </dev/null";
  await untilOutputMatches(machine, `wherry exec ${from} -- timeout 60 sh -c '${ask}'`, /Welcome to nginx/);
}
