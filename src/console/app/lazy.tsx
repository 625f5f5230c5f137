import type { ComponentType, FunctionComponent } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { strings } from "./strings.ts";

/** Wraps a view so that its code is downloaded only when the view is first opened. */
export function lazyView<Props extends object>(load: () => Promise<ComponentType<Props>>): FunctionComponent<Props> {
  let loadedComponent: ComponentType<Props> | undefined;
  return (props) => {
    const [state, setState] = useState<"loading" | "loaded" | "failed">(
      loadedComponent === undefined ? "loading" : "loaded",
    );
    useLayoutEffect(() => {
      if (loadedComponent !== undefined) return;
      load().then(
        (component) => {
          loadedComponent = component;
          setState("loaded");
        },
        () => setState("failed"),
      );
    }, []);
    const View = loadedComponent;
    if (View !== undefined) return <View {...props} />;
    // Loading can fail after a server upgrade, because the server no longer has the old JavaScript chunks.
    return (
      <p class={state === "failed" ? "failure" : "loading"}>
        {state === "failed" ? strings.loadFailed : strings.loading}
      </p>
    );
  };
}
