import type { ComponentType, FunctionComponent } from "preact";
import { useEffect, useState } from "preact/hooks";
import { strings } from "./strings.ts";

/** A view whose code the browser loads when it is first opened. */
export function lazyView<Props extends object>(load: () => Promise<ComponentType<Props>>): FunctionComponent<Props> {
  let loaded: ComponentType<Props> | undefined;
  return (props) => {
    const [state, setState] = useState<"loading" | "loaded" | "failed">(loaded === undefined ? "loading" : "loaded");
    useEffect(() => {
      if (loaded !== undefined) return;
      load().then(
        (component) => {
          loaded = component;
          setState("loaded");
        },
        () => setState("failed"),
      );
    }, []);
    const View = loaded;
    if (View !== undefined) return <View {...props} />;
    // After an upgrade the server has other parts than this page asks for.
    return (
      <p class={state === "failed" ? "failure" : "empty"}>{state === "failed" ? strings.renewed : strings.home.wait}</p>
    );
  };
}
