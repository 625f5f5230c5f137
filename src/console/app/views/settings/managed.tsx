import type { App } from "../../model/apps.ts";
import { Notice } from "../../ui/index.ts";
import { strings } from "./strings.ts";

export const helmReleaseOf = ({ metadata }: App) => metadata.annotations?.["meta.helm.sh/release-name"];

/** Warns that Helm overwrites a direct edit. Renders nothing for other workloads. */
export function HelmNotice({ app }: { readonly app: App }) {
  const release = helmReleaseOf(app);
  return release === undefined ? null : <Notice tone="warning">{strings.helm(release)}</Notice>;
}
