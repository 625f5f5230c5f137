/**
 * Generates a tenant isolation test from a seed. In it, a tenant tries to interfere with the application of another
 * user, the owner. The plan lists the operations of the tenant and of the administrator.
 */
import { SeededRandom } from "../../random.ts";
import { oneOf } from "./metadata.ts";
import { generators, objectNames, randomHostPod, randomObject } from "./objects.ts";

export type Operation =
  /** The tenant creates or replaces an object. `json` may contain placeholders. */
  | { readonly type: "apply"; readonly kind: string; readonly name: string; readonly json: string }
  | { readonly type: "delete"; readonly kind: string; readonly name: string }
  /** The server restarts, and loses its in-memory state. */
  | { readonly type: "restart" }
  /** In a three-server cluster, the leader stops. It starts again after another server has been elected. */
  | { readonly type: "failover" }
  | { readonly type: "backup" }
  /** The tenant deletes its claims, and the administrator restores the tenant's namespace. */
  | { readonly type: "restore" }
  /** The administrator forks the owner's namespace with its data, and deletes the fork. */
  | { readonly type: "fork" };

export interface Plan {
  readonly setup: {
    /**
     * If true, the tenant creates an Ingress, a Service, a Gateway and a route before the owner does. These objects
     * start without conflicts, but the tenant's later changes may make them conflict with the owner's objects.
     */
    readonly isTenantOlder: boolean;
    readonly hasThreeServers?: boolean;
    /** If true, the tenant's namespace is a fork of the owner's, and has no Pod Security level. */
    readonly isTenantFork?: boolean;
  };
  readonly operations: readonly Operation[];
}

const rounds = 3;
const changesPerRound = 25;

export function generatePlan(seed: number): Plan {
  const random = new SeededRandom(seed);
  const kinds = Object.entries(generators).flatMap(([kind, [weight]]) => Array<string>(weight).fill(kind));
  const randomChange = (): Operation => {
    const target = { kind: oneOf(random, kinds), name: oneOf(random, objectNames) };
    if (random.chance(0.05)) return { type: "delete", ...target };
    return { type: "apply", ...target, json: JSON.stringify(randomObject(random, target.kind)) };
  };
  const hasThreeServers = seed % 3 === 0;
  const isTenantFork = seed % 5 === 0;
  const hostPod = (): Operation => ({
    type: "apply",
    kind: "Pod",
    name: "other",
    json: JSON.stringify(randomHostPod(random)),
  });
  const randomRound = (): Operation[] => [
    ...Array.from({ length: isTenantFork ? 3 : 0 }, hostPod),
    ...Array.from({ length: changesPerRound }, randomChange),
    ...(hasThreeServers ? [{ type: "failover" } as const] : []),
    ...(random.chance(0.4) ? [{ type: "restart" } as const] : []),
    { type: "backup" },
    ...(random.chance(0.5) ? [{ type: "restore" } as const] : []),
  ];
  return {
    setup: { isTenantOlder: random.chance(0.7), hasThreeServers, isTenantFork },
    operations: [
      ...Array.from({ length: rounds }, randomRound).flat(),
      ...(isTenantFork ? [{ type: "fork" } as const] : []),
    ],
  };
}
