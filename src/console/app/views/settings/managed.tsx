import { composeProjectLabel } from "../../../../wherry_api/deploy/compose_label.ts";
import { linkTo } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import { originOf } from "../../model/origins.ts";
import { useOrigins } from "../../origins.ts";
import { Notice } from "../../ui/index.ts";
import { strings } from "./strings.ts";

/** The names of the Git source, Helm release and Compose project that manage an app. */
export interface Managers {
  /**
   * The name of the Git source that deploys the app. Undefined if there is none, or if the user may not list sources.
   */
  readonly source: string | undefined;
  readonly helmRelease: string | undefined;
  readonly project: string | undefined;
}

/** Returns the Git source, Helm release and Compose project that manage the app. Each can overwrite manual changes. */
export function useManagers(app: App): Managers {
  const { metadata } = app;
  const { source } = originOf(useOrigins(app.namespace), app);
  return {
    source: source?.name,
    helmRelease: metadata.annotations?.["meta.helm.sh/release-name"],
    project: metadata.labels?.[composeProjectLabel],
  };
}

export function ManagedNotice({ source, helmRelease, project }: Managers) {
  const { managed: texts } = strings;
  if (source !== undefined)
    return (
      <Notice tone="warning">
        {texts.beforeSourceLink} <a href={linkTo("sources", source)}>{source}</a>
        {texts.afterSourceLink}
      </Notice>
    );
  if (helmRelease !== undefined) return <Notice tone="warning">{texts.helm(helmRelease)}</Notice>;
  return project === undefined ? null : <Notice tone="info">{texts.compose(project)}</Notice>;
}
