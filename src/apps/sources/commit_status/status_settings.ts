/** Enables and disables commit status reporting for a Git source. */
import { rfc3339 } from "../../../env/clock.ts";
import type { HttpClient } from "../../../env/http.ts";
import { nameSuffix } from "../../../env/random.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { CommitStatusRequest, StatusTarget } from "../definition/commit_status.ts";
import type { SourceContext } from "../definition/context.ts";
import { encodeValue, type StoredSource } from "../definition/stored_source.ts";
import { updateSource } from "../definition/update_source.ts";
import { sendStatus } from "./send_status.ts";
import { currentStatuses, withPreviousPipelineId } from "./status_plan.ts";
import { locateApi } from "./status_target.ts";

/** Enables reporting. First tests the token by sending the newest commit's status, and stores nothing if that fails. */
export async function enableCommitStatus(
  { client, clock, random, httpClient }: SourceContext & { readonly httpClient: HttpClient },
  authorizeAndReadSource: () => Promise<StoredSource>,
  request: CommitStatusRequest,
  signal: AbortSignal,
): Promise<StoredSource> {
  const source = await authorizeAndReadSource();
  const { spec, credentials } = source.definition;
  // Reuse only the provider and the context (the status's name) from the old settings. Do not reuse the API URL or the
  // CA, because another user could have pointed them at their own server in order to steal the new token.
  const old = source.statusTarget?.sourceUrl === spec.url ? source.statusTarget : undefined;
  const target: StatusTarget = {
    ...locateApi(spec.url, { ...request, provider: request.provider ?? old?.provider }),
    id: nameSuffix(random, 10),
    sourceUrl: spec.url,
    context: request.context ?? old?.context ?? `wherry/${source.name}`,
    token: request.token,
    ca: request.ca ?? credentials.ca,
  };
  const isSameTarget = old?.apiUrl === target.apiUrl && old.context === target.context;
  let statuses = (isSameTarget ? source.statusReports?.statuses : undefined) ?? [];
  const newest = currentStatuses(source, statuses).at(-1);
  if (newest !== undefined) {
    const status = { ...withPreviousPipelineId(newest, statuses), ref: spec.ref };
    const pipelineId = await sendStatus(httpClient, target, status, signal);
    statuses = [
      ...statuses.filter(({ commit }) => commit !== newest.commit),
      { ...newest, pipelineId, sentAt: rfc3339(clock.now()) },
    ];
  }
  return updateSource(client, authorizeAndReadSource, ({ uid }) => {
    if (uid !== source.uid)
      throw new StatusError(409, "Conflict", "the source was replaced by another request. Try again");
    return { statusTarget: encodeValue(target), statusReports: encodeValue({ targetId: target.id, statuses }) };
  });
}

export const disableCommitStatus = (
  { client }: SourceContext,
  authorizeAndReadSource: () => Promise<StoredSource>,
): Promise<StoredSource> =>
  updateSource(client, authorizeAndReadSource, () => ({ statusTarget: null, statusReports: null }));
