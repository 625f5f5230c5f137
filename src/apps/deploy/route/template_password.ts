/** Gives a password to a new app from another author's template, whose first page may be an open installer. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { nameSuffix, type Random } from "../../../env/random.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { accessRestrictionTypes } from "../../../wherry_api/networking/access_restrictions.ts";
import { domainPasswordVariable, domainUser, headerOf, templateFileOf } from "../../compose/project/header.ts";
import { everyDomain } from "../../compose/syntax/domain_text.ts";
import { readStoredValues } from "../../load/generated_values.ts";
import type { ReadResult } from "../../model/deploy_input.ts";
import type { AppDefinition } from "../../model/settings/definition.ts";
import { generatedLogin } from "../../model/settings/password_hash.ts";
import type { ProjectRef } from "../../model/settings/saved.ts";
import type { Settings } from "../../model/settings/schema.ts";

export interface DomainPassword {
  /** The entry to add to the app's setting. */
  readonly passwords: Record<string, string>;
  /** To be stored among the app's generated values, where its owner can look it up. */
  readonly generated: Readonly<Record<string, string>>;
  readonly note: Note;
}

interface RequestedApp {
  readonly project: ProjectRef;
  readonly definition: AppDefinition;
  readonly read: ReadResult;
  /** Undefined for a new app. */
  readonly before: Settings | undefined;
}

/** A request that is repeated, as after a failed deploy, keeps the password that it got the first time. */
export async function domainPasswordFor(
  api: RestClient,
  { project, definition, read, before }: RequestedApp,
  random: Random,
): Promise<DomainPassword | undefined> {
  const template = templateFileOf(definition.files);
  // Only the name of a repository's template has a slash.
  if (!template?.name.includes("/") || headerOf(template.text).get("password")) return undefined;
  const hasOpenDomain = read.objects.some(
    ({ object }) =>
      object.kind === "Ingress" && !accessRestrictionTypes(object.metadata?.annotations).includes("login"),
  );
  if (!hasOpenDomain) return undefined;
  const password = (await readStoredValues(api, project))[domainPasswordVariable] ?? nameSuffix(random, 24);
  const login = generatedLogin(domainUser, password);
  if (before !== undefined && before.passwords?.[everyDomain] !== login) return undefined;
  const namespaceFlag = project.namespace === project.name ? "" : ` -n ${project.namespace}`;
  return {
    passwords: { [everyDomain]: login },
    generated: { [domainPasswordVariable]: password },
    note: noteOf`GeneratedPassword: the domain gets a generated password, because the template declares no login, and its first visitor could take the app over. After you have set the app up, remove the password with: wherry deploy --name ${project.name}${namespaceFlag} --no-password`,
  };
}
