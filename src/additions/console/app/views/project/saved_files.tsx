/**
 * When a project is deployed, the server saves its files in a Secret. This module reads the project's variables, its
 * recent deploys and their logs from that Secret.
 */
import {
  type PastDeployment,
  savedFilesLabel,
  savedHistoryKey,
  savedObjectsKey,
} from "../../../../deploy/route/protocol.ts";
import { Age } from "../../components.tsx";
import { linkTo, usePolled } from "../../hooks.ts";
import { manifestSetNameOf } from "../../model/origins.ts";
import { pathOf } from "../../model/paths.ts";
import type { Project } from "../../model/projects.ts";
import type { ConfigObject } from "../../model/settings/entries.ts";
import { strings as sharedStrings } from "../../strings.ts";
import { Badge, Icon } from "../../ui/index.ts";
import { parseSavedJson, savedFilesSecretPath, savedRequestOf } from "../deploy/deploy_api.ts";
import { strings } from "./strings.ts";

export interface SavedFiles {
  readonly editLink: string;
  readonly variables: readonly string[];
  readonly history: readonly PastDeployment[];
}

type SavedSecret = ConfigObject & { readonly metadata: { readonly labels?: Readonly<Record<string, string>> } };

/**
 * Returns the ID (namespace and name) of a project's saved files, if an earlier Wherry version deployed the project.
 * Those versions stored no deployment record, which normally provides the ID. However, each Secret with saved files
 * lists the objects that were deployed, so this hook searches for the Secret that lists the project's apps.
 */
export function useLegacyFilesId({ namespace, apps }: Project, isEnabled: boolean) {
  const path = isEnabled ? `${pathOf("v1", "secrets", namespace)}?labelSelector=${savedFilesLabel}` : undefined;
  const { value, failure } = usePolled<{ readonly items?: readonly SavedSecret[] }>(path, 60_000);
  const manifestSets = (value?.items ?? []).map((secret) => ({
    name: secret.metadata.labels?.[savedFilesLabel],
    objects: parseSavedJson(secret, savedObjectsKey),
  }));
  const name = manifestSetNameOf(manifestSets, apps);
  return {
    id: name === undefined ? undefined : { namespace, name },
    loaded: !isEnabled || (value ?? failure) !== undefined,
  };
}

export function useSavedFiles(
  id: { readonly namespace: string; readonly name: string } | undefined,
  isEnabled: boolean,
) {
  const path = id && isEnabled ? savedFilesSecretPath(id.namespace, id.name) : undefined;
  const { value, failure } = usePolled<ConfigObject>(path, 10_000);
  const request = value && savedRequestOf(value);
  const history = value && parseSavedJson(value, savedHistoryKey);
  const files: SavedFiles | undefined = id &&
    request && {
      editLink: linkTo("deploy", "file", id.namespace, id.name),
      variables: Object.keys(request.variables ?? {}),
      history: Array.isArray(history) ? history : [],
    };
  return { files, loaded: path === undefined || (value ?? failure) !== undefined };
}

interface SavedDeploymentsProps {
  readonly history: readonly PastDeployment[];
  readonly nowMs: number;
}

export function SavedDeployments({ history, nowMs }: SavedDeploymentsProps) {
  return (
    <ul class="deploy-changes">
      {history.map(({ at, user, isOk, log }) => (
        <li key={at}>
          <details>
            <summary class="row">
              <Badge tone={isOk ? "good" : "bad"}>{isOk ? strings.succeeded : strings.failed}</Badge>
              <span>
                {user}, <Age since={at} nowMs={nowMs} /> {sharedStrings.ago}
              </span>
              <Icon name="chevron" />
            </summary>
            <p class="lines mono">{log}</p>
          </details>
        </li>
      ))}
    </ul>
  );
}
