import { useEffect, useState } from "preact/hooks";
import { type ApiFailure, fetchJson } from "../../api.ts";
import { pathOf, withStaleRead } from "../../model/paths.ts";
import { type ConfigObject, type ConfigRef, pluralOf } from "../../model/settings/entries.ts";

/**
 * Loads the given Secrets and ConfigMaps. Each is read by name, because a user may be allowed to get a Secret but not
 * to list Secrets.
 */
export function useConfigObjects(namespace: string, refs: readonly ConfigRef[]) {
  const pathOfRef = ({ kind, name }: ConfigRef) => pathOf("v1", pluralOf(kind), namespace, name);
  const paths = [...new Set(refs.map(pathOfRef))];
  const [state, setState] = useState<{ found: ReadonlyMap<string, ConfigObject>; failure?: ApiFailure | undefined }>({
    found: new Map(),
  });
  useEffect(() => {
    const abortController = new AbortController();
    const found = new Map<string, ConfigObject>();
    let failure: ApiFailure | undefined;
    const load = (path: string) =>
      fetchJson<ConfigObject>(withStaleRead(path), { signal: abortController.signal }).then(
        (object) => found.set(path, object),
        (error: ApiFailure) => (failure ??= error.status === 404 ? undefined : error),
      );
    void Promise.all(paths.map(load)).then(() => abortController.signal.aborted || setState({ found, failure }));
    return () => abortController.abort();
  }, [paths.join()]);
  return { objectOf: (ref: ConfigRef) => state.found.get(pathOfRef(ref)), failure: state.failure };
}
