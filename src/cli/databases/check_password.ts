/** Finds what a new password changes in an app, and refuses one that would lock a service out. Changes nothing. */

import { preview } from "../../apps/check/preview.ts";
import { loadRequest, savedRequestOf } from "../../apps/deploy/route/load_request.ts";
import { readInThisProcess } from "../../apps/load/resolve_bundle.ts";
import type { Bundle } from "../../apps/model/bundle.ts";
import { containersOf } from "../../apps/model/objects/workloads.ts";
import type { PasswordEntry } from "../../apps/model/passwords/history.ts";
import { placesOf } from "../../apps/model/passwords/objects.ts";
import { breaksUrl, hasPassword } from "../../apps/model/passwords/replace.ts";
import type { DeploymentRecord } from "../../apps/model/record/record.ts";
import { decodedDataOf, variablesOf } from "../../apps/model/record/variables.ts";
import { settingsLabel } from "../../apps/model/settings/saved.ts";
import { readDefinition } from "../../apps/model/settings/stored_definition.ts";
import { loginsOf } from "../../apps/plan/hazards/database_passwords.ts";
import type { AnyObject } from "../../client/rest/object.ts";
import { fieldOf } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import { localDirectories } from "../compose/files.ts";
import { checkPreview } from "../compose/hazards.ts";
import { composeContext } from "../compose/progress.ts";
import { printableLines } from "../output/printable_lines.ts";
import { readMountedFiles } from "./mounted_files.ts";

export interface PasswordPlan extends Pick<PasswordEntry, "variable" | "accounts" | "keys" | "prefixes"> {
  /** The password in the app's newest release. */
  readonly current: string;
}

const refusal = (cause: string) => new Error(printableLines(`nothing was changed, because ${cause}`));

export async function checkPassword(
  cli: Cli,
  record: DeploymentRecord,
  service: string,
  password: string,
  allow: readonly string[],
): Promise<PasswordPlan> {
  const { id, owner } = record;
  const context = await composeContext(cli);
  const definition = await readDefinition(context.api, id);
  if (definition === undefined)
    throw refusal(
      `the newest release of ${id.name} has no saved files, or you may not read Secrets. Run wherry deploy in its directory once`,
    );
  const seed = cli.env.random.bytes(32).toHex();
  const load = (change: Readonly<Record<string, string>>) => {
    const settings = { ...definition.settings, variables: { ...definition.settings.variables, ...change } };
    const options = { read: readInThisProcess, seed, isCommand: true, hasEnvFile: false, owner };
    return loadRequest(context, savedRequestOf(id, { ...definition, settings }), options);
  };
  const loginsIn = ({ manifests }: Bundle) =>
    record.services.flatMap((one) => {
      const workload = manifests.find(({ kind, name }) => kind.kind === "Deployment" && name === one.workload);
      return workload
        ? loginsOf(one, workload.object, manifests).map((login) => ({ ...login, service: one.name }))
        : [];
    });

  // MariaDB's own user comes before root.
  const { bundle: saved } = await load({});
  const main = loginsIn(saved).find((one) => one.service === service);
  if (main === undefined) throw refusal(`${service} gets no password from a variable, such as POSTGRES_PASSWORD`);
  const { variable, accounts, places, objects } = await findVariable();
  const { bundle, options } = await load({ [variable]: password });
  const values = valuesIn(bundle);
  const isOfDatabase = (place: string) => accounts.some((one) => one.service === place);
  const mounted = await readMountedFiles(bundle.services, definition.origin, localDirectories(cli));
  const remaining = [...values.filter(({ place }) => !isOfDatabase(place)), ...mounted].find(({ name, text }) =>
    hasPassword(name, text, main.password),
  );
  if (remaining !== undefined && password !== main.password)
    throw refusal(
      `the current password is also written in ${remaining.name} of ${remaining.place}, which would keep it. Let it read \${${variable}} instead, and deploy first`,
    );
  const clients = record.services.filter(({ name }) => !isOfDatabase(name));
  if (clients.length > 0 && !values.some(({ place, text }) => !isOfDatabase(place) && text.includes(password)))
    throw refusal(
      `no other service gets \${${variable}}, so one that has the password in its image or its data would be locked out. Let it read that variable, and deploy first`,
    );
  const url = values.find(({ text }) => breaksUrl(text, password));
  if (url !== undefined)
    throw refusal(
      `the new password would break the URL in ${url.name} of ${url.place}. Use only letters, digits and the characters . _ ~ -`,
    );
  refuseIfShown(objects, variable, seed);
  const ownHazards = accounts.map((one) => `blank:${one.service}:password`);
  const allowed = [...allow, ...ownHazards];
  checkPreview(await preview(context, bundle, { ...options, allow: allowed }), allowed);
  return { variable, accounts, ...places, current: main.password };

  /** Tries each variable of the service with a value that nothing else has. */
  async function findVariable() {
    for (const variable of Object.keys(saved.services.find(({ name }) => name === service)?.variables ?? {})) {
      // The value is no valid port or size, and such a variable is not the password.
      const loaded = await load({ [variable]: seed }).catch(() => undefined);
      const logins = loaded ? loginsIn(loaded.bundle).filter((one) => one.password === seed) : [];
      if (!loaded || !logins.some((one) => one.service === service && one.user === main?.user)) continue;
      const objects = loaded.bundle.manifests.map(({ object }) => object);
      const accounts = logins.map((one) => ({ service: one.service, user: one.user }));
      return { variable, accounts, places: placesOf(objects, seed), objects };
    }
    throw refusal(
      `the password of ${service} is written in the app's files. Replace it everywhere with a variable, such as \${DB_PASSWORD}, and deploy with its current value first`,
    );
  }
}

/** Viewers can read every object but Secrets. `objects` were converted with `marker` as the variable's value. */
function refuseIfShown(objects: readonly AnyObject[], variable: string, marker: string): void {
  const hasMarker = (value: unknown) => JSON.stringify(value ?? null).includes(marker);
  const shown = objects.find((one) => one.kind !== "Secret" && hasMarker(one));
  if (shown === undefined) return;
  const checked = containersOf(shown).find((one) => hasMarker(fieldOf(one, "readinessProbe")));
  throw refusal(
    checked === undefined
      ? `the app's viewers could read the new password in the ${shown.kind} ${shown.metadata?.name}. Use \${${variable}} only under environment, or give the variable a name with PASSWORD in it, and deploy first`
      : `the app's viewers could read the new password in the health check of ${checked.name}. Add "DB_PASSWORD: \${${variable}}" to its environment, write the check as test: ["CMD-SHELL", "COMMAND"] with $$DB_PASSWORD in the command, and deploy first`,
  );
}

/** The variables and commands of all containers, and the files that the app mounts from Secrets. */
function valuesIn({ manifests }: Bundle) {
  const variables = manifests.flatMap(({ object, namespace }) =>
    containersOf(object).flatMap((container) =>
      [...variablesOf(container, namespace, manifests)].map(([name, text = ""]) => ({
        place: container.name,
        name,
        text,
      })),
    ),
  );
  const commands = manifests.flatMap(({ object }) =>
    containersOf(object).flatMap(({ name: place, command = [], args = [] }) =>
      [...command, ...args].map((text) => ({ place, name: "the command", text })),
    ),
  );
  const files = manifests
    .filter(({ object }) => object.kind === "Secret" && object.metadata?.labels?.[settingsLabel] === undefined)
    .flatMap(({ object, name: place }) => [...decodedDataOf(object)].map(([name, text]) => ({ place, name, text })))
    .filter(({ text }) => !variables.some((one) => one.text === text));
  return [...variables, ...commands, ...files];
}
