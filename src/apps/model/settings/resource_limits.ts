/** Checks the settings `memory` and `cpus`, and applies them to a project's containers. See DESIGN.md. Pure. */

import { compareQuantities, parseQuantity } from "../../../kinds/machinery/quantity.ts";
import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";
import {
  cpusOf,
  isCpuLimit,
  isMemoryLimit,
  mebibytesOf,
  minCpus,
  minMemoryMib,
} from "../../../wherry_api/deploy/limit_values.ts";
import { memorySettingAnnotation } from "../../../wherry_api/deploy/memory_setting.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { isDatabaseService, looksLikePostgres } from "../../../wherry_api/deploy/service_description.ts";
import { type Message, onlyCli, settingName, worded } from "../../../wherry_api/deploy/wording.ts";
import type { ConvertedProject } from "../../compose/objects.ts";
import { objectName } from "../../compose/project/names.ts";
import type { ComposedObject, EarlierChoices } from "../../compose/service/context.ts";
import type { ServiceInfo } from "../../compose/service/mounts.ts";
import { ComposeError } from "../../compose/syntax/compose_error.ts";
import { everyService, serviceEntryText } from "./service_entry_text.ts";

type Values = Readonly<Record<string, string>>;

export interface LimitSettings {
  readonly memory?: Values | undefined;
  readonly cpus?: Values | undefined;
}

/** `quantityOf` returns the form in which the API server stores a valid value. */
export const limitKinds = [
  {
    setting: "memory",
    resource: "memory",
    placeholder: "SIZE",
    isValid: isMemoryLimit,
    expected: `a size of at least ${minMemoryMib}M with the unit M or G, such as 512M or 1.5G`,
    quantityOf(text: string) {
      const mib = mebibytesOf(text) ?? 0;
      return mib % 1024 === 0 ? `${mib / 1024}Gi` : `${mib}Mi`;
    },
  },
  {
    setting: "cpus",
    resource: "cpu",
    placeholder: "CORES",
    isValid: isCpuLimit,
    expected: `a number of cores of at least ${minCpus}, such as 0.5 or 2`,
    quantityOf(text: string) {
      const millis = Math.round((cpusOf(text) ?? 0) * 1000);
      return millis % 1000 === 0 ? `${millis / 1000}` : `${millis}m`;
    },
  },
] as const;
type LimitKind = (typeof limitKinds)[number];

export function limitsProblem(settings: LimitSettings): Message | undefined {
  for (const { setting, isValid, expected } of limitKinds) {
    const invalid = Object.entries(settings[setting] ?? {}).find(([, value]) => !isValid(value));
    if (invalid)
      return worded`${settingName(`--${setting}`)} ${JSON.stringify(serviceEntryText(invalid))} needs ${expected}${onlyCli(`. To remove all limits, use --no-${setting}`)}`;
  }
  return undefined;
}

/** Throws if an entry cannot apply. */
export function withLimits(app: ConvertedProject, settings: LimitSettings, earlier?: EarlierChoices): ConvertedProject {
  let converted = app;
  for (const kind of limitKinds) {
    const entries = settings[kind.setting] ?? {};
    if (Object.keys(entries).length === 0) continue;
    const { quantities, notes } = chooseLimits(converted, kind, entries, earlier);
    const isReplaced = ({ code, values: [where = ""] = [] }: Note) =>
      code === "NoSwap" && kind.setting === "memory" && quantities.has(objectName(where.replace("services.", "")));
    converted = {
      ...converted,
      objects: converted.objects.map((object) => withQuantities(object, kind, quantities)),
      notes: [...converted.notes.filter((note) => !isReplaced(note)), ...notes],
    };
  }
  return converted;
}

/** Returns the limits by service. */
function chooseLimits(converted: ConvertedProject, kind: LimitKind, entries: Values, earlier?: EarlierChoices) {
  const { [everyService]: general, ...named } = entries;
  const flag = `--${kind.setting}`;
  const rejection = (entry: [string, string], reason: string) =>
    new ComposeError(
      `${flag} ${serviceEntryText(entry)} cannot apply, because ${reason}. Omit the flag, or remove a saved one with ${flag} ${entry[0] === everyService ? '""' : `${entry[0]}-`}`,
    );
  for (const entry of Object.entries(named))
    if (!converted.declared.includes(objectName(entry[0])))
      throw rejection(entry, `the app has no such service, only ${converted.declared.join(", ")}`);
  const containers = converted.objects.flatMap((object) => containersIn(templateOf(object)));
  const quantities = new Map<string, string>();
  const notes: Note[] = [];
  for (const info of converted.services) {
    const { name } = info;
    const container = containers.find((one) => one.name === name) ?? {};
    const [own, reserved] = ["limits", "requests"].map((key) => fieldOf(container, "resources", key, kind.resource));
    const entry = Object.entries(named).find(([service]) => objectName(service) === name);
    const value = entry?.[1] ?? general;
    if (value === undefined) continue;
    const exemption = own ? `has a limit in the Compose file` : isDatabase(info, container, earlier) && "is a database";
    if (entry === undefined && exemption) {
      notes.push(
        noteOf`LimitSkipped: ${flag} ${value} leaves out ${name}, because it ${exemption}. To set its limit, add ${flag} ${name}=${kind.placeholder}`,
      );
      continue;
    }
    const quantity = kind.quantityOf(value);
    if (compareQuantities(parseQuantity(String(reserved ?? 0)), parseQuantity(quantity)) > 0)
      throw rejection(entry ?? [everyService, value], `the Compose file reserves ${reserved} for ${name}`);
    if (own)
      notes.push(noteOf`LimitReplaced: ${flag} ${name}=${value} replaces the Compose file's limit of ${`${own}`}`);
    quantities.set(name, quantity);
  }
  return { quantities, notes };
}

/** The name and the mounts decide too, because a new service's image has not been inspected yet. */
function isDatabase({ name, description }: ServiceInfo, container: Fields, earlier?: EarlierChoices): boolean {
  const image = String(container.image);
  if (description?.isOneShot) return false;
  if (earlier?.serverImages?.[name] === image) return true;
  return isDatabaseService({ image, description }) || looksLikePostgres({ ...container, image });
}

type Fields = Record<string, unknown>;

const templateOf = ({ spec }: ComposedObject): unknown =>
  fieldOf(spec, "template") ?? fieldOf(spec, "jobTemplate", "spec", "template");

const containersIn = (template: unknown): Fields[] =>
  ["initContainers", "containers"].flatMap((key) => listAt(template, "spec", key)).filter(isRecord);

/** A scheduled command's container has the name of its service, and so gets its limits. */
function withQuantities(original: ComposedObject, { resource }: LimitKind, quantities: ReadonlyMap<string, string>) {
  const object = structuredClone(original);
  const template = templateOf(object);
  const limited = containersIn(template).filter(({ name }) => quantities.has(String(name)));
  for (const container of limited) {
    const { limits, requests } = Object(container.resources);
    container.resources = {
      limits: { ...limits, [resource]: quantities.get(String(container.name)) },
      // Without a request, Kubernetes would reserve the whole limit.
      requests: { [resource]: "0", ...requests },
    };
  }
  if (resource === "memory" && limited.length > 0)
    Object.assign(Object(fieldOf(template, "metadata", "annotations")), {
      [memorySettingAnnotation]: limited.map(({ name }) => name).join(),
    });
  return object;
}
