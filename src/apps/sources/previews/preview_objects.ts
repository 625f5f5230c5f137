/** What a preview consists of: a fork, the rights in it, and a source that deploys into it. Pure. */

import { rfc3339 } from "../../../env/clock.ts";
import type { Role } from "../../../kinds/rbac/role.ts";
import type { RoleBinding } from "../../../kinds/rbac/role_binding.ts";
import type { ForkRecord } from "../../../wherry_api/storage/fork.ts";
import { backendText, entryText, everyDomain, parseDomainText } from "../../compose/syntax/domain_text.ts";
import { settingNames } from "../../model/settings/schema.ts";
import { settingTable } from "../../model/settings/table.ts";
import type { StatusTarget } from "../definition/commit_status.ts";
import { type PreviewBranch, type PreviewSettings, previewHost, previewUrl } from "../definition/previews.ts";
import type { Definition, StoredSource } from "../definition/stored_source.ts";
import { ofMainDomain, passwordLinesOf } from "./preview_login.ts";
import { refOfBranch } from "./preview_plan.ts";

export interface Preview extends PreviewBranch {
  readonly parent: Pick<StoredSource, "name" | "uid" | "definition" | "statusTarget">;
  readonly settings: PreviewSettings;
}

/** No credential authenticates as this user, and it has rights only in its fork. */
const userOf = (name: string) => `system:wherry:preview:${name}`;

export const forkRecordOf = ({ parent, settings, name, branch, pushedAtMs }: Preview): ForkRecord => ({
  purpose: "preview",
  app: parent.definition.project,
  isComplete: true,
  expiresAt: rfc3339(pushedAtMs + settings.ttlMs),
  allowEgress: settings.allowEgress,
  hosts: [previewHost(settings, name)],
  // The password is a setting of the deployed app.
  isPublic: true,
  preview: { source: parent.name, branch },
});

export function rightsOf({ name: namespace }: Preview): { role: Role; bindings: RoleBinding[] } {
  const apiGroup = "rbac.authorization.k8s.io";
  const binding = (kind: string, name: string): RoleBinding => ({
    metadata: { namespace, name: `wherry-preview-${kind.toLowerCase()}` },
    roleRef: { apiGroup, kind, name },
    subjects: [{ apiGroup, kind: "User", name: userOf(namespace) }],
  });
  const rules = [{ apiGroups: ["wherry"], resources: ["sources", "builds"], verbs: ["create"] }];
  return {
    role: { metadata: { namespace, name: "wherry-preview" }, rules },
    bindings: [binding("Role", "wherry-preview"), binding("ClusterRole", "edit")],
  };
}

const inheritedSettings: readonly string[] = settingNames.filter((name) => settingTable[name].reachesPreviews);

export function definitionOf({ parent, settings, name, branch }: Preview, signingKey: Uint8Array): Definition {
  const { spec, credentials, isDockerfileApp } = parent.definition;
  const { url, path, profiles, intervalSeconds, buildsNamedImages, setsPortVariable } = spec;
  const inherited = Object.entries(spec).filter(([key]) => inheritedSettings.includes(key));
  const main = parseDomainText(spec.host ?? "");
  const onEveryDomain = (value: string | undefined) => (value === undefined ? undefined : { [everyDomain]: value });
  const { variables } = settings;
  const buildArgs = Object.entries(variables).filter(([variable]) => Object.hasOwn(spec.buildArgs ?? {}, variable));
  return {
    version: 1,
    namespace: name,
    type: "compose",
    isDockerfileApp,
    user: { name: userOf(name), groups: ["system:authenticated"] },
    spec: {
      ...Object.fromEntries(inherited),
      url,
      path,
      profiles,
      intervalSeconds,
      buildsNamedImages,
      setsPortVariable,
      ref: refOfBranch(branch),
      prune: true,
      autoRollback: false,
      extendsDotEnv: true,
      host: entryText([previewHost(settings, name), backendText(main)]),
      passwords: onEveryDomain(passwordLinesOf(signingKey, parent, settings)),
      allowFrom: onEveryDomain(ofMainDomain(parent, "allowFrom")),
      buildArgs: buildArgs.length === 0 ? undefined : Object.fromEntries(buildArgs),
    },
    credentials,
    variables,
    previewOf: { source: parent.name, ...(main.host !== "" && { domain: main.host }) },
  };
}

/** A preview has a status of its own, because a merged commit is later deployed to production too. */
export function statusTargetOf({ parent: { statusTarget }, settings, name }: Preview): StatusTarget | undefined {
  if (statusTarget === undefined) return undefined;
  const host = previewHost(settings, name);
  const context = `${statusTarget.context}/preview`;
  return { ...statusTarget, id: `${statusTarget.id}/${host}`, context, link: previewUrl(settings, name) };
}
