import type { ComponentType } from "preact";
import { linkTo } from "../../hooks.ts";
import { PageHeader, Tabs } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { AddSource } from "../sources/add_source.tsx";
import { Templates } from "../templates/templates.tsx";
import { DeployFile } from "./deploy_file.tsx";
import { DeployImage } from "./deploy_image.tsx";
import { strings } from "./strings.ts";

interface DeployMethod {
  readonly name: keyof typeof strings.methods;
  readonly View: ComponentType<ViewProps>;
}

const fromFile: DeployMethod = { name: "file", View: DeployFile };
const methods: readonly DeployMethod[] = [
  fromFile,
  { name: "template", View: Templates },
  { name: "image", View: DeployImage },
  { name: "git", View: AddSource },
];

export function DeployPage(props: ViewProps) {
  const current = methods.find(({ name }) => name === props.routeParams[0]) ?? fromFile;
  return (
    <div class="deploy">
      <PageHeader title={strings.title} />
      <Tabs
        tabs={methods.map(({ name }) => ({
          title: strings.methods[name],
          href: linkTo("deploy", name),
          isCurrent: name === current.name,
        }))}
      />
      <current.View key={props.routeParams.slice(1).join("/")} {...props} />
    </div>
  );
}
