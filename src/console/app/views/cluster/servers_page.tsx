import type { ViewProps } from "../../view_props.ts";
import { AddNode } from "./add_node.tsx";
import { Servers } from "./servers.tsx";
import { UpgradePage } from "./upgrade.tsx";

export function ServersPage(props: ViewProps) {
  const [page] = props.routeParams;
  const Page = page === "add" ? AddNode : page === "upgrade" ? UpgradePage : Servers;
  return <Page {...props} />;
}
