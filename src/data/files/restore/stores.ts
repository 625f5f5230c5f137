/** Keeps a restore from mixing two copies of a store, whose engine would delete the files that it does not know. */
import type { FileSet } from "../../../wherry_api/storage/app_files.ts";
import { storeOf } from "../node/content.ts";
import { ancestorsOf } from "../node/paths.ts";
import { isInVolume, type Omission, type Step } from "./plan.ts";

/** Groups the steps by the directory in a volume that gets a store. The others have the key `undefined`. */
function byStore(steps: readonly Step[]): Map<string | undefined, Step[]> {
  const sets = new Set(steps.flatMap(({ copies }) => copies.map(({ set }) => set)));
  const storesIn = ({ files = [] }: FileSet) => new Set(files.flatMap(({ path }) => storeOf(path) ?? []));
  const stores = new Map([...sets].map((set) => [set, storesIn(set)]));
  return Map.groupBy(steps, ({ path, copies }) => {
    for (const { set, files } of copies) {
      const source = files[0].path;
      const store = ancestorsOf(source).find((directory) => stores.get(set)?.has(directory));
      if (store !== undefined) return path.slice(0, store.length - source.length);
    }
    return undefined;
  });
}

/** Each store comes from one container, and only into a directory that has no other copy. */
export function withoutMixedStores(all: readonly Step[], from: readonly string[]) {
  const steps: Step[] = [];
  const omissions: Omission[] = [];
  for (const own of Map.groupBy(all, ({ destination }) => destination.node + destination.storagePath).values())
    for (const [path, group] of byStore(own)) {
      const result = path === undefined ? group : fromOneContainer(path, group, from);
      if (typeof result === "string") omissions.push({ path: path ?? "", reason: result });
      else for (const step of result) steps.push(step);
    }
  return { steps, omissions };
}

/** Returns the reason if the store cannot be restored. */
function fromOneContainer(path: string, group: readonly Step[], from: readonly string[]): Step[] | string {
  const ids = [...new Set(group.flatMap(({ copies }) => copies.map(({ set }) => set.id)))];
  const named = ids.filter((id) => from.some((prefix) => id.startsWith(prefix)));
  const [chosen, ...others] = named.length > 0 ? named : ids;
  if (others.length > 0)
    return `it is a database of which several containers have a copy: ${ids.join(", ")}. Choose one with --from CONTAINER`;
  const steps = group
    .map((step) => ({ ...step, copies: step.copies.filter(({ set }) => set.id === chosen) }))
    .filter(({ copies }) => copies.length > 0);
  const isTaken = (step: Step) => step.existing.length > 0 && !step.copies.some((copy) => isInVolume(step, copy));
  if (steps.some(isTaken))
    return `the volume has another copy of that database, and a mix of the two would lose data. Move all files of ${path} to another directory of the volume, for example with "wherry exec", and run the command again`;
  return steps;
}
