import { useEffect, useState } from "preact/hooks";
import { type ApiFailure, read } from "../../api.ts";
import { pathOf, withoutQuorum } from "../../model/paths.ts";
import { pluralOf, type Store, type StoreName } from "../../model/settings/entries.ts";

/**
 * Loads the given Secrets and ConfigMaps. Each is read by name, because a user may be allowed to get a Secret but not
 * to list Secrets.
 */
export function useStores(namespace: string, names: readonly StoreName[]) {
  const pathOfStore = ({ kind, name }: StoreName) => pathOf("v1", pluralOf(kind), namespace, name);
  const paths = [...new Set(names.map(pathOfStore))];
  const [state, setState] = useState<{ found: ReadonlyMap<string, Store>; failure?: ApiFailure | undefined }>({
    found: new Map(),
  });
  useEffect(() => {
    const abortController = new AbortController();
    const found = new Map<string, Store>();
    let failure: ApiFailure | undefined;
    const load = (path: string) =>
      read<Store>(withoutQuorum(path), { signal: abortController.signal }).then(
        (store) => found.set(path, store),
        (error: ApiFailure) => (failure ??= error.status === 404 ? undefined : error),
      );
    void Promise.all(paths.map(load)).then(() => abortController.signal.aborted || setState({ found, failure }));
    return () => abortController.abort();
  }, [paths.join()]);
  return { storeOf: (name: StoreName) => state.found.get(pathOfStore(name)), failure: state.failure };
}
