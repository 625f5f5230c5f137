import { composeProjectLabel } from "../../../../kinds/meta/compose_label.ts";
import { linkTo, usePolled } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import { Notice } from "../../ui/index.ts";
import { strings } from "./strings.ts";

interface Sources {
  readonly items?: readonly {
    readonly name: string;
    readonly status: {
      readonly objects: readonly { readonly kind: string; readonly namespace?: string; readonly name: string }[];
    };
  }[];
}

export interface Managers {
  /** Undefined also if the user may not list sources. */
  readonly source: string | undefined;
  readonly helm: string | undefined;
  readonly project: string | undefined;
}

/** The tools that can overwrite a change to the app. */
export function useManagers({ kind, namespace, name, metadata }: App): Managers {
  const { value } = usePolled<Sources>("/wherry/v1/sources", 60_000);
  const source = value?.items?.find(({ status }) =>
    status.objects.some((one) => one.kind === kind && one.namespace === namespace && one.name === name),
  );
  return {
    source: source?.name,
    helm: metadata.annotations?.["meta.helm.sh/release-name"],
    project: metadata.labels?.[composeProjectLabel],
  };
}

export function ManagedNotice({ source, helm, project }: Managers) {
  const { managed: texts } = strings;
  if (source !== undefined)
    return (
      <Notice tone="warning">
        {texts.source} <a href={linkTo("sources", source)}>{source}</a>
        {texts.sourceEffect}
      </Notice>
    );
  if (helm !== undefined) return <Notice tone="warning">{texts.helm(helm)}</Notice>;
  return project === undefined ? null : <Notice tone="info">{texts.compose(project)}</Notice>;
}
