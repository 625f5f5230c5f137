import { useEffect, useRef } from "preact/hooks";

export interface Tab {
  readonly title: string;
  readonly href: string;
  readonly isCurrent: boolean;
}

/** Each tab is a link, so it has a URL and works with the back button. */
export function Tabs({ tabs }: { readonly tabs: readonly Tab[] }) {
  const row = useRef<HTMLDivElement>(null);
  // On a phone the row scrolls, and the current tab may be outside the screen.
  useEffect(() => {
    const current = row.current?.querySelector<HTMLElement>("[aria-current]");
    if (current) row.current?.scrollTo(current.offsetLeft - (row.current.clientWidth - current.clientWidth) / 2, 0);
  }, [tabs.find(({ isCurrent }) => isCurrent)?.href]);
  return (
    <div class="tabs" ref={row}>
      {tabs.map(({ title, href, isCurrent }) => (
        <a key={href} href={href} aria-current={isCurrent ? "page" : undefined}>
          {title}
        </a>
      ))}
    </div>
  );
}
