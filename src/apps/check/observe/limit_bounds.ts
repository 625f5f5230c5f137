/** Finds out before a deploy that the cluster cannot honour `--cpus`, or a reservation of a Compose file. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { readList } from "../../../client/rest/object.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { milliValue, parseQuantity } from "../../../kinds/machinery/quantity.ts";
import { fieldOf } from "../../../lib/record.ts";
import { cpusOf, type LimitBounds, limitBoundsPath } from "../../../wherry_api/deploy/limit_values.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { containersOf, isServiceOf } from "../../model/objects/workloads.ts";
import { limitKinds } from "../../model/settings/resource_limits.ts";
import { serviceEntryText } from "../../model/settings/service_entry_text.ts";

const amountOf = (quantity: unknown) => milliValue(parseQuantity(String(quantity ?? "0"))) / 1000;

/** A pod that fits on no node would wait permanently, after the old one has stopped. */
function newReservations({ project, manifests }: Bundle, running: readonly unknown[]) {
  const containers = manifests.filter((one) => isServiceOf(project, one)).flatMap(({ object }) => containersOf(object));
  return containers.flatMap((container) =>
    (["cpu", "memory"] as const).flatMap((resource) => {
      const requestOf = (one: unknown) => fieldOf(one, "resources", "requests", resource);
      const amount = amountOf(requestOf(container));
      if (amount === 0 || running.some((one) => amountOf(requestOf(one)) >= amount)) return [];
      return { service: container.name, resource, amount, text: String(requestOf(container)) };
    }),
  );
}

/** Needs an administrator's rights. Servers answer `limitBoundsPath` with it. */
export async function findLimitBounds(api: RestClient): Promise<LimitBounds> {
  const nodes = await readList(api, nodeKind, undefined);
  const most = (resource: string) => Math.max(0, ...nodes.map(({ status }) => amountOf(status?.capacity?.[resource])));
  return { cpus: most("cpu"), memoryBytes: most("memory") };
}

/** Checks only the limits that do not run yet, so that a move to a smaller server stops no push and no rollback. */
export async function readLimitProblems(api: RestClient, bundle: Bundle, live: readonly LiveObject[]) {
  const running = live.filter((one) => isServiceOf(bundle.project, one)).flatMap(({ object }) => containersOf(object));
  const added = limitKinds.flatMap((kind) =>
    Object.entries(bundle.definition?.settings[kind.setting] ?? {})
      .filter(
        ([, text]) =>
          !running.some((one) => fieldOf(one, "resources", "limits", kind.resource) === kind.quantityOf(text)),
      )
      .map((entry) => ({ kind, text: entry[1], flag: `--${kind.setting} ${serviceEntryText(entry)}` })),
  );
  const reservations = bundle.project === undefined ? [] : newReservations(bundle, running);
  if (added.length + reservations.length === 0 || bundle.copyOf) return [];
  // Safe cast: the route responds with this type.
  const bounds = (await api.json({ method: "GET", path: limitBoundsPath })) as LimitBounds;
  const ofReservations = reservations.flatMap(({ service, resource, amount, text }) => {
    const bound = resource === "cpu" ? bounds.cpus : bounds.memoryBytes;
    if (!bound || amount <= bound) return [];
    return `${service} reserves ${text} of ${resource === "cpu" ? "CPU" : "memory"}, which is more than any server has, so it could not start. Lower the reservation in the Compose file`;
  });
  const ofFlags = added.flatMap(({ kind, text, flag }) => {
    if (kind.setting === "memory" || !bounds.cpus || (cpusOf(text) ?? 0) <= bounds.cpus) return [];
    return `${flag} is more than any server has, so it would limit nothing. Use at most ${bounds.cpus}, or --no-cpus`;
  });
  return [...ofFlags, ...ofReservations];
}
