import { linkTo } from "../../hooks.ts";
import { PageHeader, Tabs } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { BackupPage } from "./backup_page.tsx";
import { Backups } from "./backups.tsx";
import { SchedulePage } from "./schedule_page.tsx";
import { strings } from "./strings.ts";
import { Trash } from "./trash.tsx";
import { Volumes } from "./volumes.tsx";

const pages = { volumes: Volumes, backups: Backups, trash: Trash } as const;
const tabNames = ["volumes", "backups", "trash"] as const;

export function DataPage(props: ViewProps) {
  const [tab, subpage, namespace, name, at] = props.routeParams;
  const current = tabNames.find((name) => name === tab) ?? "volumes";
  if (current === "backups" && subpage)
    return subpage === "schedule" ? (
      <SchedulePage />
    ) : (
      <BackupPage
        key={props.routeParams.join("/")}
        backup={subpage}
        app={namespace && name ? { namespace, name } : undefined}
        at={at}
      />
    );
  const Page = pages[current];
  return (
    <>
      <PageHeader title={strings.title} />
      <Tabs
        tabs={tabNames.map((name) => ({
          title: strings[name].title,
          href: linkTo("data", name),
          isCurrent: name === current,
        }))}
      />
      <Page {...props} />
    </>
  );
}
