import type { ComponentChildren } from "preact";

export type Tone = "good" | "warning" | "bad" | "info";

interface BadgeProps {
  readonly tone: Tone | "neutral" | "fork";
  readonly children: ComponentChildren;
}

export function Badge({ tone, children }: BadgeProps) {
  return <span class={`badge tone-${tone}`}>{children}</span>;
}
