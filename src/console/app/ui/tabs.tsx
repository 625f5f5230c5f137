export interface Tab {
  readonly title: string;
  readonly href: string;
  readonly isCurrent: boolean;
}

/** A row of tabs. Each tab is a link, so it has a URL and works with the back button. */
export function Tabs({ tabs }: { readonly tabs: readonly Tab[] }) {
  return (
    <div class="tabs">
      {tabs.map(({ title, href, isCurrent }) => (
        <a key={href} href={href} aria-current={isCurrent ? "page" : undefined}>
          {title}
        </a>
      ))}
    </div>
  );
}
