/** Finds out which untracked paths a service's last build had. */
import { describeError } from "../../../../env/log.ts";
import { noteOf } from "../../../../wherry_api/deploy/note.ts";
import { listCopiedFiles } from "../../../builds/client.ts";
import { objectName } from "../../../compose/project/names.ts";
import type { DeployContext } from "../../../model/api/context.ts";
import type { DeploymentRecord } from "../../../model/record/record.ts";
import type { LocalContext } from "../files/prepare.ts";
import type { UntrackedPath } from "./decide.ts";
import { imageKey, type StoredBuild, type UntrackedHistory } from "./stored.ts";
import { type Checkout, isDisposableIn, unitOf } from "./survey.ts";

export type LastBuild = Pick<StoredBuild, "included" | "leftOut"> & {
  /** Undefined if the build was not recorded, and its image was examined. */
  readonly isOfColleague?: boolean;
};

export interface AppState {
  readonly namespace: string;
  readonly record: DeploymentRecord | undefined;
  readonly history: UntrackedHistory;
}

export const runningImageOf = ({ record }: AppState, service: string): string | undefined =>
  record?.services.find(({ name }) => name === objectName(service))?.image;

/** Returns the build of the image that runs. Undefined if it was not recorded, as by a version before 0.7.0. */
export function recordedBuild(app: AppState, service: string): LastBuild | undefined {
  const { builds } = app.history;
  const buildOf = (image: string, name: string) =>
    builds.find((one) => one.image === imageKey(image) && objectName(one.service) === objectName(name));
  const running = runningImageOf(app, service);
  if (running !== undefined) return buildOf(running, service);
  // The service is down, or else it is new or renamed, and probably needs what the others have.
  const others = (app.record?.services ?? []).flatMap(({ image, name }) => buildOf(image, name)?.included ?? []);
  return builds.find((one) => one.service === service) ?? { included: others, leftOut: [], isOfColleague: false };
}

/** Looks in the image, and judges its files by today's checkout. Returns undefined if the image cannot be read. */
export async function examineImage(
  { api, clock, report, signal }: DeployContext,
  namespace: string,
  image: string,
  checkout: Checkout,
  context: LocalContext,
): Promise<LastBuild | undefined> {
  const paths = await listCopiedFiles(api, clock, { namespace, image }, signal).catch(async (error: unknown) => {
    signal?.throwIfAborted();
    await report(
      noteOf`ImageNotExamined: the running image may have a file that Git does not track, such as .env, which this build lacks. The image cannot be read: ${describeError(error)}`,
    );
  });
  if (paths === undefined) return undefined;
  const included = new Map<string, UntrackedPath>();
  for (const path of paths) {
    const unit = await unitOf(checkout, context, path);
    if (unit !== undefined && !isDisposableIn(checkout, context, path, unit)) included.set(unit.path, unit);
  }
  return { included: [...included.values()], leftOut: [] };
}
