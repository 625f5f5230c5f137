/**
 * Checks the setting `updateOrder`, and applies it to a project's services. ../../plan/rolling_updates.ts acts on it.
 */

import { isRecord } from "../../../lib/record.ts";
import { lookUpImage } from "../../../wherry_api/deploy/database_table.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { type Message, onlyCli, settingName, worded } from "../../../wherry_api/deploy/wording.ts";
import type { ConvertedProject } from "../../compose/objects.ts";
import { objectName } from "../../compose/project/names.ts";
import type { Project } from "../../compose/project/project.ts";
import { type ServiceInfo, startFirstOnVolumes } from "../../compose/service/mounts.ts";
import { ComposeError } from "../../compose/syntax/compose_error.ts";
import { containerPortsOf, mainContainersOf, templateOf } from "../objects/fields.ts";
import { everyService, serviceEntryText } from "./service_entry_text.ts";

type Orders = Readonly<Record<string, string>>;

export function updateOrderProblem(orders: Orders = {}): Message | undefined {
  const invalid = Object.entries(orders).find(([, order]) => order !== "stop-first" && order !== "start-first");
  return (
    invalid &&
    worded`${settingName("--update-order")} ${JSON.stringify(serviceEntryText(invalid))} must be stop-first or start-first`
  );
}

/** In a Dockerfile app, an order without a service is that of web, because the other services are databases. */
export function withNamedWeb<Order>(orders: Readonly<Record<string, Order>>): Record<string, Order> {
  const { [everyService]: order, ...named } = orders;
  return order === undefined ? named : { web: order, ...named };
}

/** Throws if an entry cannot apply. It overrides `deploy.update_config.order`. */
export function withUpdateOrder(converted: ConvertedProject, project: Project, given: Orders = {}): ConvertedProject {
  const { [everyService]: general, ...named } = project.dockerfile ? withNamedWeb(given) : given;
  const orders = new Map<string, string>();
  const names = Object.keys({ ...project.services, ...project.inactiveServices });
  for (const [service, order] of Object.entries(named)) {
    const info = converted.services.find(({ name }) => name === objectName(service));
    const reason = names.includes(service)
      ? info && obstacleOf(converted, info, order)
      : `the app has no such service, only ${names.join(", ")}`;
    if (reason)
      throw new ComposeError(
        worded`${settingName("--update-order")} ${service}=${order} cannot apply, because ${reason}${onlyCli(`. Omit the flag, or remove a saved one with --update-order ${service}-`)}`,
      );
    orders.set(objectName(service), order === "start-first" ? startFirstOnVolumes : order);
  }
  const notes = [...converted.notes];
  if (general !== undefined) {
    const others = converted.services.filter((one) => !orders.has(one.name) && deploymentOf(converted, one));
    const reasons = others.flatMap((info) => {
      const reason = obstacleOf(converted, info, general) || (general === "start-first" && dataOf(converted, info));
      if (!reason) orders.set(info.name, general);
      return reason || [];
    });
    if (reasons.length > 0 && reasons.length === others.length)
      throw new ComposeError(
        worded`${settingName("--update-order")} ${general} applies to no service: ${reasons.join("; ")}${onlyCli('. Omit the flag, or remove a saved one with --update-order ""')}`,
      );
    notes.push(
      ...reasons.map(
        (reason) =>
          noteOf`UpdateOrderSkipped: ${settingName("--update-order")} ${general} leaves out a service, because ${reason}`,
      ),
    );
  }
  const objects = converted.objects.map((object) => {
    const stopsFirst = object.kind === "Deployment" && orders.get(object.metadata.name) === "stop-first";
    return stopsFirst && isRecord(object.spec)
      ? { ...object, spec: { ...object.spec, strategy: { type: "Recreate" } } }
      : object;
  });
  const services = converted.services.map((one) =>
    orders.has(one.name) ? { ...one, updateOrder: orders.get(one.name) } : one,
  );
  // The conversion's note on the file's own order no longer holds for a service that the setting names.
  const isOverridden = ({ code, values: [service = ""] = [] }: Note) =>
    code === "StopsFirst" && Object.hasOwn(named, service);
  return { ...converted, objects, services, notes: notes.filter((note) => !isOverridden(note)) };
}

const deploymentOf = ({ objects }: ConvertedProject, { name }: ServiceInfo) =>
  objects.find(({ kind, metadata }) => kind === "Deployment" && metadata.name === name);

const podOf = (converted: ConvertedProject, info: ServiceInfo) => templateOf(deploymentOf(converted, info))?.spec;

const imagesOf = (pod: unknown) => mainContainersOf(pod).map((one) => String(one.image));

function obstacleOf(converted: ConvertedProject, info: ServiceInfo, order: string): string | false {
  const { name, workload } = info;
  const pod = podOf(converted, info);
  if (workload !== name) return `${name} uses the network of ${workload}, and is updated with that service`;
  if (pod === undefined) return `${name} is a one-shot or global service`;
  if (order === "stop-first") return false;
  const ports = mainContainersOf(pod).flatMap(containerPortsOf);
  const usesHost = pod.hostNetwork === true || ports.some((port) => port.hostPort);
  return usesHost && `two versions of ${name} would need the same port of the host`;
}

/** An image's name does not show that a volume holds no database, so only the owner can say that. */
function dataOf(converted: ConvertedProject, info: ServiceInfo): string | false {
  const { name } = info;
  if (imagesOf(podOf(converted, info)).some((image) => lookUpImage(image).isDatabase))
    return `${name} is a database, and two of them would corrupt its data`;
  const hasData = converted.services.some(({ workload, description }) => workload === name && description?.holdsData);
  return hasData && `${name} keeps data (if two versions can share it, use --update-order ${name}=start-first)`;
}
