import { useMemo } from "preact/hooks";
import { linkTo, usePolled } from "../hooks.ts";
import { type Discovery, discoveryMediaType, kindsOf, type ServedKind } from "../model/discovery.ts";
import { strings } from "../strings.ts";

/** The kinds that the cluster serves, including custom resources. */
export function useKinds() {
  const core = usePolled<Discovery>("/api", 60_000, discoveryMediaType);
  const groups = usePolled<Discovery>("/apis", 60_000, discoveryMediaType);
  const kinds = useMemo(() => kindsOf(core.value, groups.value), [core.value, groups.value]);
  return { kinds, isLoaded: core.value !== undefined && groups.value !== undefined, failure: core.failure };
}

interface KindSelectProps {
  /** The name of the route to navigate to. Selecting a kind opens #/ROUTE/API_VERSION/PLURAL. */
  readonly route: string;
  readonly kinds: readonly ServedKind[];
  /** The selected kind's apiVersion, such as "v1" or "apps/v1". */
  readonly groupVersion: string;
  readonly plural: string;
}

export function KindSelect({ route, kinds, groupVersion, plural }: KindSelectProps) {
  return (
    <select
      class="kinds"
      aria-label={strings.browse.kindLabel}
      value={`${groupVersion} ${plural}`}
      onChange={({ currentTarget }) => {
        location.hash = linkTo(route, ...currentTarget.value.split(" "));
        // The page stays if the user keeps their unsaved edits.
        currentTarget.value = `${groupVersion} ${plural}`;
      }}
    >
      {!kinds.some((kind) => kind.groupVersion === groupVersion && kind.plural === plural) && (
        <option value={`${groupVersion} ${plural}`} />
      )}
      {kinds.map((kind) => (
        <option key={`${kind.groupVersion} ${kind.plural}`} value={`${kind.groupVersion} ${kind.plural}`}>
          {kind.kind} {kind.groupVersion === "v1" ? "" : `(${kind.groupVersion})`}
        </option>
      ))}
    </select>
  );
}
