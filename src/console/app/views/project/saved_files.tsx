/** Finds the files and variables that a project's newest release has saved. */
import { useEffect, useState } from "preact/hooks";
import type { SavedApp } from "../../../../apps/deploy/protocol/protocol.ts";
import { savedFilesLabel, savedObjectsKey } from "../../../../apps/model/record/secret_names.ts";
import type { Source } from "../../../../apps/sources/definition/source.ts";
import { sourcesPath } from "../../../../apps/sources/definition/sources_path.ts";
import { usePolled } from "../../hooks.ts";
import { manifestSetNameOf } from "../../model/origins.ts";
import { pathOf } from "../../model/paths.ts";
import type { Project } from "../../model/projects.ts";
import type { ConfigObject } from "../../model/settings/entries.ts";
import { findSavedApp, parseSavedJson } from "../deploy/deploy_api.ts";

type SavedSecret = ConfigObject & { readonly metadata: { readonly labels?: Readonly<Record<string, string>> } };

/**
 * Returns the ID (namespace and name) of a project's saved files, if a version before 0.2.1 deployed the project. Those
 * versions stored no deployment record, which normally provides the ID. However, each Secret with saved files lists the
 * objects that were deployed, so this hook searches for the Secret that lists the project's apps.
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

/** The files are read again when `version` changes. */
export function useSavedFiles(
  id: { readonly namespace: string; readonly name: string } | undefined,
  isEnabled: boolean,
  version: string,
) {
  const app = id && isEnabled ? { namespace: id.namespace, name: id.name } : undefined;
  const [saved, setSaved] = useState<SavedApp>();
  useEffect(() => {
    let isCurrent = true;
    // A failed read must not close a form. Each edit reads the files again anyway.
    const show = (result: SavedApp) =>
      isCurrent && setSaved((before) => (result.request ? result : (before ?? result)));
    if (app !== undefined) findSavedApp(app).then(show, () => show({}));
    return () => {
      isCurrent = false;
    };
  }, [app?.namespace, app?.name, version]);
  return { ...(app && saved), loaded: app === undefined || saved !== undefined };
}

/** Asks what runs of a Git source's settings, and again when the source or `version` changes. */
export function useSourceInForce(source: Source | undefined, version: string) {
  const path = source && `${sourcesPath}/${source.name}?inForce`;
  const { value, failure, refresh } = usePolled<Omit<SavedApp, "request">>(path, 15_000);
  useEffect(refresh, [source?.revision, source?.status.changedAt, version]);
  return { ...value, loaded: source === undefined || (value ?? failure) !== undefined };
}
