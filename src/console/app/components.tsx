import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { ageOf } from "../../lib/duration.ts";
import type { ApiFailure } from "./api.ts";
import type { AppHealth } from "./model/apps.ts";
import { strings } from "./strings.ts";

/** Shows health as text as well as colour. */
export function Health({ health }: { readonly health: AppHealth }) {
  return <span class={`health ${health}`}>{strings.health[health]}</span>;
}

export function Age({ since, nowMs }: { readonly since: string; readonly nowMs: number }) {
  return <time dateTime={since}>{ageOf(since, nowMs)}</time>;
}

export function Failure({ failure }: { readonly failure: ApiFailure | undefined }) {
  if (failure === undefined) return null;
  const text = failure.status === 0 ? strings.offline : failure.message;
  return (
    <p class={failure.status === 0 ? "failure offline" : "failure"} role="alert">
      {text}
    </p>
  );
}

/** A command that does the same on a terminal. */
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
      <button type="button" class="quiet" onClick={copy}>
        {copied ? strings.copied : strings.copy}
      </button>
    </span>
  );
}

export function Card({ title, children }: { readonly title: string; readonly children: ComponentChildren }) {
  return (
    <section class="card">
      <h2>{title}</h2>
      {children}
    </section>
  );
}

export function Stat({ name, children }: { readonly name: string; readonly children: ComponentChildren }) {
  return (
    <div class="fact">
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
  readonly name: string;
  readonly value: string;
  readonly set: (value: string) => void;
}

export function Search({ name, value, set }: SearchProps) {
  return (
    <input
      type="search"
      class="filter"
      placeholder={name}
      aria-label={name}
      value={value}
      onInput={({ currentTarget }) => set(currentTarget.value)}
    />
  );
}

/** The first of a long list, and a button that shows more of it. */
export function useFirst<T>(all: readonly T[], atFirst: number): readonly [readonly T[], ComponentChildren] {
  const [count, setCount] = useState(atFirst);
  const more = all.length > count && (
    <button type="button" class="more" onClick={() => setCount(count * 4)}>
      {strings.more(count, all.length)}
    </button>
  );
  return [all.slice(0, count), more];
}
