import type { ComponentChildren } from "preact";
import type { Tone } from "./badge.tsx";
import { Icon } from "./icon.tsx";

/** A message box. Screen readers announce a "bad" notice immediately, and other notices when the user is idle. */
export function Notice({ tone, children }: { readonly tone: Tone; readonly children: ComponentChildren }) {
  return (
    <div class={`notice tone-${tone}`} role={tone === "bad" ? "alert" : "status"}>
      <Icon name={tone} />
      <div>{children}</div>
    </div>
  );
}
