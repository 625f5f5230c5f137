/** What the checks on an emulated server are, and the words that they share. */

import { until } from "../node_on_vm.ts";
import type { Machine, MachineOptions } from "../virtual_machine.ts";

export interface Scene {
  /** Runs a node, the pod `asker`, and nginx behind the Service `web`. */
  readonly machine: Machine;
  /** What it was made with: for another one on its network. */
  readonly options: MachineOptions & { readonly lan: NonNullable<MachineOptions["lan"]> };
}

export interface Check {
  /** For the command line. */
  readonly name: string;
  /** What is true when it passes. */
  readonly says: string;
  /** Rejects where it is not. Leaves the scene working for the next one. */
  run(scene: Scene): Promise<void>;
}

/** Of the machine on the network that machines share. */
export const lanAddress = (host: number) => `192.0.2.${host}`;

export function apply(machine: Machine, ...items: readonly object[]): Promise<string> {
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
export async function untilSays(machine: Machine, command: string, pattern: RegExp): Promise<void> {
  await until(`${pattern} from "${command}"`, async () => {
    const output = await machine.run(command);
    if (!pattern.test(output)) throw new Error(`it says: ${output}`);
    return true;
  });
}

/** Until a pod finds the Service `web` by its name and gets its page, and reaches the API. */
export async function untilServed(machine: Machine, from = "asker"): Promise<void> {
  const ask = "wget -qO- http://web && nc -w 20 kubernetes.default 443 </dev/null";
  await untilSays(machine, `wherry exec ${from} -- timeout 60 sh -c '${ask}'`, /Welcome to nginx/);
}
