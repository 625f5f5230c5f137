/** The interface of the VM checks, and their shared helpers. */

import { until } from "../node_on_vm.ts";
import type { VirtualMachine, VirtualMachineOptions } from "../virtual_machine.ts";

export interface CheckContext {
  /** Runs a node, the client pod `asker`, and nginx behind the Service `web`. */
  readonly vm: VirtualMachine;
  /** The VM's options, for starting another VM on the same network. */
  readonly options: VirtualMachineOptions & { readonly lan: NonNullable<VirtualMachineOptions["lan"]> };
}

export interface Check {
  /** Selects the check on the command line. */
  readonly name: string;
  /** The behaviour that the check verifies. */
  readonly description: string;
  /** Rejects if the check fails. Must leave the VM usable for the next check. */
  run(context: CheckContext): Promise<void>;
}

/** An address on the network that the VMs share. */
export const lanAddress = (host: number) => `192.0.2.${host}`;

export function apply(vm: VirtualMachine, ...items: readonly object[]): Promise<string> {
  return vm.run("wherry apply -f -", JSON.stringify({ apiVersion: "v1", kind: "List", items }));
}

/** A pod with one busybox container, which sleeps unless `container` overrides its command. */
export function pod(name: string, spec: object = {}, container: object = {}): object {
  const containers = [{ name: "c", image: "busybox:1.36", command: ["sleep", "86400"], ...container }];
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name },
    spec: { terminationGracePeriodSeconds: 1, containers, ...spec },
  };
}

/** Repeats a command in the VM until its output matches. */
export async function untilOutputMatches(vm: VirtualMachine, command: string, pattern: RegExp): Promise<void> {
  await until(`${pattern} from "${command}"`, async () => {
    const output = await vm.run(command);
    if (!pattern.test(output)) throw new Error(`unexpected output: ${output}`);
    return true;
  });
}

/** Waits until the pod `from` can fetch the page of the Service `web` by name, and can connect to the API server. */
export async function untilServed(vm: VirtualMachine, from = "asker"): Promise<void> {
  const script = "wget -qO- http://web && nc -w 20 kubernetes.default 443 </dev/null";
  await untilOutputMatches(vm, `wherry exec ${from} -- timeout 60 sh -c '${script}'`, /Welcome to nginx/);
}
