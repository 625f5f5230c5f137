import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { ApiFailure } from "./api.ts";
import type { App } from "./model/apps.ts";
import { strings } from "./strings.ts";
import { Badge, Icon, type Tone } from "./ui/index.ts";
import { WithCode } from "./ui/with_code.tsx";

const healthStyles = {
  good: { tone: "good", icon: "good" },
  starting: { tone: "info", icon: "clock" },
  bad: { tone: "bad", icon: "bad" },
  idle: { tone: "neutral", icon: "pause" },
} as const;

const degradedStyle = { tone: "warning", icon: "warning" } as const;

/** A badge that shows health with an icon and text, so that it does not rely on colour alone. */
export function AppStatus({ app: { health, status, typeName } }: { readonly app: App }) {
  const { tone, icon } = status.state === "degraded" ? degradedStyle : healthStyles[health];
  return (
    <Badge tone={tone}>
      <Icon name={status.state === "completed" ? "check" : icon} />
      {strings.states[typeName === "cronjob" && status.state === "stopped" ? "idle" : status.state]}
    </Badge>
  );
}

export function Age({ since, nowMs }: { readonly since: string; readonly nowMs: number }) {
  return (
    <time dateTime={since} title={since}>
      {strings.age(nowMs - Date.parse(since))}
    </time>
  );
}

export function Failure({ failure }: { readonly failure: ApiFailure | undefined }) {
  if (failure === undefined) return null;
  const text = failure.status === 0 ? strings.offline : failure.message;
  return (
    <p class={failure.status === 0 ? "failure offline" : "failure"} role="alert">
      <WithCode text={text} />
    </p>
  );
}

/** Displays a shell command with a copy button. */
export function Command({ line }: { readonly line: string }) {
  const [copied, setCopied] = useState(false);
  useEffect(() => {
    if (!copied) return undefined;
    const timer = setTimeout(() => setCopied(false), 1500);
    return () => clearTimeout(timer);
  }, [copied]);
  const copy = () => navigator.clipboard.writeText(line).then(() => setCopied(true));
  return (
    <span class="command">
      <code>{line}</code>
      <button type="button" class="quiet" aria-label={copied ? strings.copied : strings.copy} onClick={copy}>
        <Icon name={copied ? "check" : "copy"} />
      </button>
    </span>
  );
}

interface CardProps {
  readonly title: string;
  /** Buttons or links beside the title. */
  readonly actions?: ComponentChildren;
  readonly children: ComponentChildren;
}

export function Card({ title, actions, children }: CardProps) {
  return (
    <section class="card">
      <div class="card-header">
        <h2>{title}</h2>
        {actions && <div class="buttons">{actions}</div>}
      </div>
      {children}
    </section>
  );
}

interface StatProps {
  readonly name: string;
  readonly tone?: Tone | undefined;
  readonly children: ComponentChildren;
}

/** A tile that shows one labelled value. Place it inside a `<dl class="facts">`. */
export function Stat({ name, tone, children }: StatProps) {
  return (
    <div class={tone ? `fact tone-${tone}` : "fact"}>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  );
}

export function TableHead({ names }: { readonly names: readonly string[] }) {
  return (
    <thead>
      <tr>
        {names.map((name) => (
          <th key={name} class={name === strings.apps.age ? "number" : undefined}>
            {name}
          </th>
        ))}
      </tr>
    </thead>
  );
}

interface SearchProps {
  readonly label: string;
  readonly value: string;
  readonly onChange: (value: string) => void;
}

export function Search({ label, value, onChange }: SearchProps) {
  return (
    <input
      type="search"
      class="filter"
      placeholder={label}
      aria-label={label}
      value={value}
      onInput={({ currentTarget }) => onChange(currentTarget.value)}
    />
  );
}

/** Limits a long list. Returns the items to display, and a "Show more" button if there are more. */
export function useShowMore<T>(items: readonly T[], initialCount: number): readonly [readonly T[], ComponentChildren] {
  const [count, setCount] = useState(initialCount);
  const showMoreButton = items.length > count && (
    <button type="button" class="more" onClick={() => setCount(count * 4)}>
      {strings.showMore(count, items.length)}
    </button>
  );
  return [items.slice(0, count), showMoreButton];
}
