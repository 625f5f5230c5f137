/** Gives the saved objects of a fork or a restore their app's current passwords. See apps/model/passwords/DESIGN.md. */

import { type AnyObject, anyObject } from "../../../client/rest/object.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { tryParseJson } from "../../../lib/json/try_parse.ts";
import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { passwordHistoryLabel } from "../../../wherry_api/deploy/database_logins.ts";
import { objectName } from "../../compose/project/names.ts";
import { withHiddenPassword } from "../../model/passwords/hidden.ts";
import {
  dataWithEntry,
  historyIn,
  newestPassword,
  type PasswordEntry,
  withPasswordInForce,
} from "../../model/passwords/history.ts";
import { hasPasswordInSecret, withPassword } from "../../model/passwords/objects.ts";
import { isSettings, textsOf } from "../../model/passwords/texts.ts";
import { lastApplied, lastAppliedAnnotation, withLastApplied } from "../../model/patch/last_applied.ts";
import { marksKey } from "../../model/record/keys.ts";
import type { DeploymentRecord } from "../../model/record/record.ts";
import { generatedValuesLabel, generatedValuesSecret } from "../../model/record/secret_names.ts";
import { parseRecord } from "../../model/record/store.ts";
import { type ReleaseContent, releaseLabel, withChangedContent } from "../../model/releases/content.ts";
import { parseSettingsSecret, settingsData, settingsSecret } from "../../model/settings/saved.ts";
import { loginsOf } from "../../plan/hazards/database_passwords.ts";

interface SavedObject {
  /** The resource name, such as "secrets". */
  readonly plural: string;
  readonly object: Readonly<Record<string, unknown>>;
}

/**
 * `saved` are the objects of a namespace, and `live` has its Secrets as they are now. An app that is gone keeps the
 * history of `saved`. The result has no unfinished change, because no command would finish it there. Pure.
 */
export function withCurrentPasswords(saved: readonly SavedObject[], live: readonly object[]): SavedObject[] {
  let objects = [...saved];
  for (const record of recordsIn(saved)) {
    const secret = historySecretOf(record, live.map(anyObject)) ?? historySecretOf(record, secretsIn(saved));
    for (const entry of historyIn(secret)) objects = withEntry(objects, record, entry);
  }
  return objects;
}

/** Returns the names of the Deployments whose accounts follow a history of passwords. */
export function databasesWithHistory(objects: readonly SavedObject[]): string[] {
  return recordsIn(objects).flatMap((record) => {
    const accounts = historyIn(historySecretOf(record, secretsIn(objects))).flatMap((entry) => entry.accounts);
    return record.services.flatMap(({ name, workload }) =>
      accounts.some((one) => one.service === name) ? workload : [],
    );
  });
}

const recordsIn = (objects: readonly SavedObject[]) =>
  objects
    .flatMap(({ plural, object }) => (plural === "configmaps" && parseRecord(anyObject(object))) || [])
    .filter(({ id }) => id.type === "compose");

const secretsIn = (objects: readonly SavedObject[]) =>
  objects.flatMap(({ plural, object }) => (plural === "secrets" ? [anyObject(object)] : []));

const hasLabel = ({ metadata }: AnyObject, label: string, { id }: DeploymentRecord) =>
  metadata?.labels?.[label] === objectName(id.name);

const historySecretOf = (record: DeploymentRecord, secrets: readonly AnyObject[]) =>
  secrets.find((one) => hasLabel(one, generatedValuesLabel, record) && historyIn(one).length > 0);

function withEntry(objects: readonly SavedObject[], record: DeploymentRecord, entry: PasswordEntry) {
  const { variable } = entry;
  const password = newestPassword(entry);
  // A release that has the password written in its files may have it in places that cannot be changed.
  const isUsed = record.services.some(
    (one) => one.interpolated?.includes(variable) || one.defaulted?.includes(variable),
  );
  if (password === undefined || !isUsed) return [...objects];
  // The backup may be older than the history.
  const passwords = [...savedPasswords(objects, record, entry), ...entry.passwords];
  const settled = withPasswordInForce({ ...entry, passwords }, password);

  // A stored release's workloads get the password from the rollback that restores them, which also hides it.
  const inSecret = (object: AnyObject): AnyObject => {
    const settings = isSettings(object) ? parseSettingsSecret(object) : undefined;
    if (settings === undefined) return object.kind === "Secret" ? withPassword(object, settled, password) : object;
    return {
      ...object,
      data: settingsData({ ...settings, variables: { ...settings.variables, [variable]: password } }),
    };
  };
  const inContent = (content: ReleaseContent) => {
    const { definition, services } = content;
    const isListed = services.some(({ variables }) => Object.hasOwn(variables, variable));
    if (!isListed && !hasPasswordInSecret(content.objects.map(anyObject), settled)) return content;
    const variables = Object.assign({}, fieldOf(definition, "settings", "variables"), { [variable]: password });
    const settings = Object.assign({}, fieldOf(definition, "settings"), { variables });
    return {
      ...content,
      objects: content.objects.map((one) => inSecret(anyObject(one))),
      definition: isRecord(definition) ? { ...definition, settings } : definition,
    };
  };
  const change = (object: AnyObject): AnyObject => {
    if (object.kind === "ConfigMap" && parseRecord(object)?.id.name === record.id.name) return withoutMark(object);
    if (object.kind !== "Secret") return object;
    if (hasLabel(object, releaseLabel, record)) return withChangedContent(object, inContent);
    if (hasLabel(object, composeProjectLabel, record)) return withChangedAppliedCopy(inSecret(object), inSecret);
    if (!hasLabel(object, generatedValuesLabel, record)) return object;
    const labels = { ...object.metadata?.labels, [passwordHistoryLabel]: "true" };
    return { ...object, metadata: { ...object.metadata, labels }, data: dataWithEntry(object, settled) };
  };
  const replaced = withPasswordInApp(objects, record, settled, password);
  return [...replaced, ...missingSecrets(objects, record)].map(({ plural, object }) => ({
    plural,
    object: { ...change(anyObject(object)) },
  }));
}

/** Changes the app's workloads and Secrets, and adds any Secret that a workload then needs. */
function withPasswordInApp(
  objects: readonly SavedObject[],
  record: DeploymentRecord,
  entry: PasswordEntry,
  password: string,
): SavedObject[] {
  const own = objects.filter((one) => {
    const object = anyObject(one.object);
    // A pod or a ReplicaSet is not restored, because its controller creates it again.
    const isControlled = listAt(object, "metadata", "ownerReferences").some((owner) => fieldOf(owner, "controller"));
    return hasLabel(object, composeProjectLabel, record) && !isControlled && textsOf(object).length > 0;
  });
  const before = own.map(({ object }) => anyObject(object));
  const applied = withHiddenPassword(
    before.map((one) => anyObject(lastApplied(one) ?? one)),
    entry,
    password,
  );
  const changed = withHiddenPassword(before, entry, password).map((object, at) => ({
    plural: own[at]?.plural ?? "secrets",
    object: { ...withChangedAppliedCopy(object, (copy) => applied[at] ?? copy) },
  }));
  return [...objects.map((one) => changed[own.indexOf(one)] ?? one), ...changed.slice(own.length)];
}

/** Returns the passwords that the saved workloads give the entry's accounts. */
function savedPasswords(objects: readonly SavedObject[], record: DeploymentRecord, { accounts }: PasswordEntry) {
  const all = objects.map(({ object }) => anyObject(object));
  const secrets = secretsIn(objects).map((object) => ({
    kind: secretKind,
    namespace: object.metadata?.namespace,
    name: object.metadata?.name ?? "",
    object,
  }));
  return record.services.flatMap((service) => {
    const workload = all.find(({ kind, metadata }) => kind === "Deployment" && metadata?.name === service.workload);
    const logins = workload ? loginsOf({ ...service, namespace: workload.metadata?.namespace }, workload, secrets) : [];
    return logins.flatMap(({ user, password }) =>
      accounts.some((one) => one.service === service.name && one.user === user) ? password : [],
    );
  });
}

/** The history needs its Secret, and the password must be a saved variable to outrank the app's .env. */
function missingSecrets(objects: readonly SavedObject[], { id }: DeploymentRecord): SavedObject[] {
  const project = objectName(id.name);
  const metadata = { name: generatedValuesSecret(project), labels: { [generatedValuesLabel]: project } };
  const namespace = fieldOf(objects.find(({ plural }) => plural === "configmaps")?.object, "metadata", "namespace");
  return [{ apiVersion: "v1", kind: "Secret", metadata }, settingsSecret(id.name, { variables: {}, directories: [] })]
    .filter(({ metadata: { name } }) => !secretsIn(objects).some((one) => one.metadata?.name === name))
    .map((one) => ({ plural: "secrets", object: { ...one, metadata: { ...one.metadata, namespace } } }));
}

/** Changes the last applied configuration, because the next deploy compares with it. */
function withChangedAppliedCopy(object: AnyObject, change: (object: AnyObject) => AnyObject): AnyObject {
  const applied = lastApplied(object);
  if (applied === undefined) return object;
  const text = withLastApplied(change(anyObject(applied))).metadata?.annotations?.[lastAppliedAnnotation] ?? "";
  const annotations = { ...object.metadata?.annotations, [lastAppliedAnnotation]: text };
  return { ...object, metadata: { ...object.metadata, annotations } };
}

function withoutMark(record: AnyObject): AnyObject {
  const marks = tryParseJson(String(fieldOf(record, "data", marksKey)));
  if (!isRecord(marks)) return record;
  const text = JSON.stringify({ ...marks, passwordChange: undefined });
  return { ...record, data: Object.assign({}, record.data, { [marksKey]: text }) };
}
