/** Gives the fork's hostnames to an app that learns its address from SERVICE_URL_ or SERVICE_FQDN_. Pure. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import { composeEnvironmentLabel } from "../../../wherry_api/deploy/compose_label.ts";
import type { ForkRecord } from "../../../wherry_api/storage/fork.ts";
import { templateOf } from "../../model/objects/fields.ts";
import { parseRecord } from "../../model/record/store.ts";
import { allContainersOf } from "./storage.ts";

/** Whether the object is the record of such an app. */
export const usesAddressVariables = (object: AnyObject): boolean =>
  (parseRecord(object)?.services ?? []).some(({ interpolated = [] }) =>
    interpolated.some((name) => /^SERVICE_(URL|FQDN)_/.test(name)),
  );

/** Changes the object in place. Other hosts below a domain, and its mail addresses, stay as they are. */
export function moveAddresses(object: AnyObject, { domains }: ForkRecord): void {
  const moved = (text: string) =>
    text.replaceAll(/@?[\w-]+(\.[\w-]+)+/g, (host) => `${fieldOf(domains, host) ?? host}`);
  // Every value that has a variable in it is in the service's Secret.
  if (object.kind === "Secret" && object.metadata?.labels?.[composeEnvironmentLabel] && isRecord(object.data))
    for (const [key, value] of Object.entries(object.data)) object.data[key] = btoa(moved(atob(`${value}`)));
  const pod = templateOf(object)?.spec;
  for (const container of isRecord(pod) ? allContainersOf(pod) : [])
    for (const key of ["command", "args"]) {
      const words = container[key];
      if (Array.isArray(words)) container[key] = words.map((word) => moved(`${word}`));
    }
}
