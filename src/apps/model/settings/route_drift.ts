/** Compares an app's passwords and allow-lists with its live Ingresses. See "In force" in DESIGN.md. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import type { AnyObject } from "../../../client/rest/object.ts";
import { everyDomain } from "../../compose/syntax/domain_text.ts";
import type { DeploymentId } from "../record/record.ts";
import { ignoreForbiddenOrNotFound } from "../record/store.ts";
import { type Protections, readIngresses, readUsers, servedHostsOf } from "./live_protections.ts";

const optionOf = (ingress: AnyObject, name: string) =>
  ingress.metadata?.annotations?.[`nginx.ingress.kubernetes.io/${name}`];

const settingFor = (host: string, setting: Readonly<Record<string, string>> = {}) =>
  setting[Object.hasOwn(setting, host) ? host : everyDomain];

async function readDifferences(api: RestClient, id: DeploymentId, expected: Protections): Promise<string[]> {
  const differences: string[] = [];
  for (const ingress of await readIngresses(api, id)) {
    const type = optionOf(ingress, "auth-type");
    const secret = optionOf(ingress, "auth-secret");
    const hasPassword = (type ?? secret) !== undefined;
    const users = type === "basic" ? await readUsers(api, id.namespace, ingress, secret) : undefined;
    const ranges = optionOf(ingress, "allowlist-source-range") ?? optionOf(ingress, "whitelist-source-range");
    for (const host of servedHostsOf(ingress)) {
      const expectedUsers = settingFor(host, expected.passwords);
      if (expectedUsers === undefined ? hasPassword : users !== expectedUsers)
        differences.push(`${host} ${hasPassword ? "has a password that is not listed here" : "needs no password"}`);
      if (ranges !== settingFor(host, expected.allowFrom))
        differences.push(`${host} ${ranges ? `allows only ${ranges}` : "allows every address"}`);
    }
  }
  return [...new Set(differences)];
}

/** Returns a notice with what is in force instead of `expected`. Undefined if nothing differs, or may not be read. */
export async function readRouteDrift(
  api: RestClient,
  id: DeploymentId,
  expected: Protections,
): Promise<string | undefined> {
  const differences = await readDifferences(api, id, expected).catch(ignoreForbiddenOrNotFound);
  if (!differences?.length) return undefined;
  return `${differences.join("; ")}. This tab shows the saved settings. A deploy restores them, but keeps a restriction that was added to an Ingress by hand.`;
}
