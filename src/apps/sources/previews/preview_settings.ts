/** Turns a source's previews on and off, and reports their states. */
import { markFormatInUse } from "../../../client/stored_formats.ts";
import { describeError } from "../../../env/log.ts";
import { nameSuffix } from "../../../env/random.ts";
import { egressProblem } from "../../../wherry_api/storage/fork_egress.ts";
import { checkSettings } from "../../model/settings/schema.ts";
import type { SourceContext } from "../definition/context.ts";
import { defaultPreviewSettings, type PreviewChange, PreviewSettings } from "../definition/previews.ts";
import type { Source } from "../definition/source.ts";
import { stateText } from "../definition/source_text.ts";
import {
  encodeValue,
  listStoredSources,
  type StoredSource,
  sourceTypeOf,
  toApiSource,
} from "../definition/stored_source.ts";
import { updateSource } from "../definition/update_source.ts";
import { SourceError } from "../git/source_error.ts";

const invalid = (message: string) => new SourceError("Invalid", message);

function withChange(source: StoredSource, change: PreviewChange, id: string): PreviewSettings {
  const { name, previews: before, definition } = source;
  if (sourceTypeOf(source) !== "compose")
    throw invalid(`previews need a Compose file or a Dockerfile, but the source ${name} deploys manifests`);
  const merged = { ...defaultPreviewSettings, ...before, ...change };
  if (merged.branches === undefined) throw invalid("the source has no previews. Add --previews with a branch pattern");
  if (merged.domain === undefined)
    throw invalid(
      "previews need a domain, whose subdomains point at this cluster. Add --preview-domain DOMAIN, or --preview-domain auto",
    );
  const problem = egressProblem(change.allowEgress);
  if (problem !== undefined) throw invalid(problem);
  const variables = Object.entries({ ...before?.variables, ...change.variables }).filter(([, value]) => value !== null);
  const settings = PreviewSettings.parse({
    ...merged,
    id,
    sourceUrl: (change.branches === undefined && before?.sourceUrl) || definition.spec.url,
    password: merged.password ?? undefined,
    isPublic: change.isPublic ?? (change.password === undefined ? before?.isPublic : change.password === null),
    variables: Object.fromEntries(variables),
  });
  try {
    const passwords = settings.password === undefined ? undefined : { "*": settings.password };
    checkSettings({ host: settings.domain, variables: settings.variables, passwords }, "compose");
  } catch (error) {
    throw invalid(describeError(error));
  }
  return settings;
}

/** `change` is null to turn previews off. `read` must authorize the caller. */
export async function changePreviews(
  { client, random }: SourceContext,
  read: () => Promise<StoredSource>,
  change: PreviewChange | null,
): Promise<StoredSource> {
  if (change !== null) {
    withChange(await read(), change, "");
    await markFormatInUse(client, "forks");
  }
  return updateSource(client, read, (source) =>
    change === null
      ? { previews: null, previewState: null }
      : { previews: encodeValue(withChange(source, change, nameSuffix(random, 10))) },
  );
}

/** Replaces the state "active" with that of the source which deploys the preview. */
export async function withPreviewStates({ client }: SourceContext, source: Source): Promise<Source> {
  if (source.previews === undefined) return source;
  const sources = await listStoredSources(client);
  const items = source.previews.items.map((item) => {
    if (item.state !== "active") return item;
    const own = sources.find(({ name, definition }) => name === item.name && definition.previewOf !== undefined);
    return { ...item, state: own === undefined ? "Pending" : stateText(toApiSource(own)) };
  });
  return { ...source, previews: { ...source.previews, items } };
}
