import type { ComponentChildren } from "preact";

interface PageHeaderProps {
  readonly title: ComponentChildren;
  /** One line below the title. */
  readonly subtitle?: ComponentChildren;
  /** A link to the parent page, above the title. */
  readonly back?: { readonly title: string; readonly href: string };
  /** The page's buttons. */
  readonly children?: ComponentChildren;
}

export function PageHeader({ title, subtitle, back, children }: PageHeaderProps) {
  return (
    <div class="page-header">
      <div>
        {back && (
          <a class="back" href={back.href}>
            {back.title}
          </a>
        )}
        <h1>{title}</h1>
        {subtitle && <p>{subtitle}</p>}
      </div>
      {children && <div class="buttons">{children}</div>}
    </div>
  );
}
