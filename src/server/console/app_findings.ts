/** Runs the checks of `wherry status APP` for the app's page. It reads as the caller. */

import * as z from "zod/mini";
import { DeploymentId } from "../../apps/model/record/record.ts";
import { readRecord } from "../../apps/model/record/store.ts";
import { readAppState } from "../../cli/apps/state.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import type { Clock } from "../../env/clock.ts";
import { type Finding, severities } from "../../health/diagnosis/finding.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { forConsole } from "../../wherry_api/deploy/console_text.ts";

/** The page watches the services and the Git source itself, and explains these in full, with their logs. */
const explainedByPage: readonly Finding["id"][] = [
  "AppDown",
  "AppDegraded",
  "JobFailed",
  "SourceFails",
  "SourceWaits",
  "SourceDegraded",
  "SourceRolledBack",
];

const validName = /^[a-z0-9][\w.-]*$/i;
const AppQuery = DeploymentId.check(
  z.refine(({ name, namespace }) => validName.test(name) && validName.test(namespace)),
);

/** Returns the most severe first. */
export async function readAppFindings(api: RestClient, clock: Clock, query: URLSearchParams): Promise<Finding[]> {
  const id = AppQuery.safeParse(Object.fromEntries(query)).data;
  if (id === undefined)
    throw new StatusError(
      400,
      "BadRequest",
      "the query needs the app's name, namespace and type (compose or manifests)",
    );
  const reader = { env: { clock }, flags: {}, session: async () => ({ api }) };
  // The page asks often, so earlier checks of the domains must do.
  const { findings } = await readAppState(reader, { id, record: await readRecord(api, id) }, { isFresh: false });
  return findings
    .filter((one) => !explainedByPage.includes(one.id))
    .map((one) => ({ ...one, finding: forConsole(one.finding) }))
    .sort((a, b) => severities.indexOf(a.severity) - severities.indexOf(b.severity));
}
