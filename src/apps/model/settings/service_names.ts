/** Lets settings name a service as the status and the console do: "mail-worker" for the file's "mail_worker". */

import { objectName } from "../../compose/project/names.ts";
import type { Project } from "../../compose/project/project.ts";
import { backendText, entryText, parseDomainText } from "../../compose/syntax/domain_text.ts";
import type { ConversionSettings } from "./schema.ts";

type Entry = [key: string, value: string];

/** Returns the settings with each service spelled as in the files. An unknown name is left for the checks to reject. */
export function withDeclaredServices(settings: ConversionSettings, project: Project): ConversionSettings {
  const names = Object.keys({ ...project.services, ...project.inactiveServices });
  const declared = (name: string) =>
    names.includes(name) ? name : (names.find((one) => objectName(one) === name) ?? name);
  const routed = (text: string): Entry => {
    const domain = parseDomainText(text);
    return [domain.host, backendText({ ...domain, service: domain.service && declared(domain.service) })];
  };
  const mapped = (values: Readonly<Record<string, string>> | undefined, change: (entry: Entry) => Entry) =>
    values && Object.fromEntries(Object.entries(values).map(change));
  return {
    ...settings,
    host: settings.host && entryText(routed(settings.host)),
    domains: mapped(settings.domains, (entry) => routed(entryText(entry))),
    scale: mapped(settings.scale, ([service, count]) => [declared(service), count]),
    updateOrder: mapped(settings.updateOrder, ([service, order]) => [declared(service), order]),
    schedules: mapped(settings.schedules, ([key, line]) => [key.replace(/^[^/]+(?=\/)/, declared), line]),
  };
}
