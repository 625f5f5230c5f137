/** Starts a fork's services in the order of `depends_on`, so that none crashes for lack of its database. */

import { awaitPasswords } from "../../apps/apply/databases/await_passwords.ts";
import { databasesWithHistory } from "../../apps/apply/databases/current_passwords.ts";
import { dependenciesOf } from "../../apps/model/objects/usage.ts";
import { anyObject } from "../../client/rest/object.ts";
import { sleep } from "../../env/clock.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import type { RestorableObject } from "../backup/restored_objects.ts";
import { podSpecsOf } from "../volumes/restore/pod_specs.ts";
import { getIfExists } from "../volumes/restore/restore_volume.ts";
import { metadataOf } from "../volumes/trash/undeleted_objects.ts";
import type { ForkContext } from "./context.ts";

/** After this long the rest start anyway, because a dependency may never be healthy without the outside world. */
const maxWaitMs = 60_000;

/** Yields each object when it should be created. */
export async function* inStartOrder({ client, clock, signal }: ForkContext, objects: readonly RestorableObject[]) {
  const services = objects.filter(({ plural }) => plural === "deployments");
  const awaitedBy = ({ object }: RestorableObject) =>
    services.filter((one) => dependenciesOf(anyObject(object))[metadataOf(one.object).name] === "service_healthy");
  const waiting = new Set(services.filter((one) => awaitedBy(one).length > 0));
  const isReady = async ({ object }: RestorableObject) => {
    const live = await getIfExists(client, deploymentKind, metadataOf(object));
    return live?.spec.replicas === 0 || Boolean(live?.status?.readyReplicas);
  };
  yield* objects.filter((one) => !waiting.has(one));
  const deadlineMs = clock.monotonicMs() + maxWaitMs;
  while (waiting.size > 0 && clock.monotonicMs() < deadlineMs) {
    await sleep(clock, 500, signal);
    for (const service of waiting) {
      if ((await Promise.all(awaitedBy(service).map(isReady))).includes(false)) continue;
      waiting.delete(service);
      yield service;
    }
  }
  yield* waiting;
}

/**
 * Yields the objects as `inOrder` does, but a database with a history of passwords before the other workloads. Those
 * wait until its accounts have the app's passwords, because the data may have earlier ones.
 */
export async function* databasesFirst(
  context: ForkContext,
  namespace: string,
  objects: readonly RestorableObject[],
  inOrder: (objects: readonly RestorableObject[]) => AsyncIterable<RestorableObject> | Iterable<RestorableObject>,
  warn: (text: string) => void,
) {
  const names = databasesWithHistory(objects);
  if (names.length === 0) return yield* inOrder(objects);
  const isDatabase = ({ plural, object }: RestorableObject) =>
    plural === "deployments" && names.includes(metadataOf(object).name);
  const isClient = (each: RestorableObject) =>
    !isDatabase(each) && (each.plural === "ingresses" || podSpecsOf(each.object).length > 0);
  const rankOf = (each: RestorableObject) => Number(isDatabase(each)) + 2 * Number(isClient(each));
  let isUnchecked = false;
  const check = async () => {
    isUnchecked = false;
    for (const problem of await awaitPasswords(context, namespace, maxWaitMs)) warn(problem);
  };
  for await (const each of inOrder(objects.toSorted((a, b) => rankOf(a) - rankOf(b)))) {
    if (isUnchecked && isClient(each)) await check();
    yield each;
    isUnchecked ||= isDatabase(each);
  }
  if (isUnchecked) await check();
}
