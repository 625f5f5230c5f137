import type { ComponentChildren } from "preact";
import type { Tone } from "./badge.tsx";
import { Icon } from "./icon.tsx";

/** Screen readers announce a "bad" notice immediately, and the others when the user is idle. */
export function Notice({ tone, children }: { readonly tone: Tone; readonly children: ComponentChildren }) {
  return (
    <div class={`notice tone-${tone}`} role={tone === "bad" ? "alert" : "status"}>
      <Icon name={tone} />
      <div>{children}</div>
    </div>
  );
}
