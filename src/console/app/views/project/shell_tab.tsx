import { serviceCommand } from "../../../../health/diagnosis/command_text.ts";
import { clientCommand, runningDatabases } from "../../../../wherry_api/deploy/database_clients.ts";
import { Card, Command } from "../../components.tsx";
import { lazyView } from "../../lazy.tsx";
import { Empty } from "../../ui/index.ts";
import { runningContainers } from "../app/pods.tsx";
import { strings } from "./strings.ts";
import type { ProjectTabProps } from "./use_project.ts";

const Terminal = lazyView(async () => (await import("../terminal.tsx")).Terminal);
const { shell: texts } = strings;

/** The URL names the service. The default is the one with a domain, as for `wherry exec`. */
export function ShellTab({ project, params: [requested, program] }: ProjectTabProps) {
  const { namespace, apps } = project;
  const shells = apps.flatMap((app) => {
    // The oldest pod is chosen, so that a new replica does not end the session.
    const [pod] = app.pods
      .filter((one) => !one.metadata.deletionTimestamp && runningContainers(one).length > 0)
      .sort((a, b) => (a.metadata.creationTimestamp ?? "").localeCompare(b.metadata.creationTimestamp ?? ""));
    if (pod === undefined) return [];
    const isShared = app.template.containers.length > 1;
    return runningContainers(pod).map((container) => ({
      service: isShared ? container : app.name,
      hasDomain: app.ingresses.length > 0,
      target: { namespace, pod: pod.metadata.name, container },
    }));
  });
  const wanted =
    requested ?? apps.find((app) => app.ingresses.length > 0 && app.template.containers.length === 1)?.name;
  const shell = wanted
    ? shells.find(({ service }) => service === wanted)
    : (shells.find(({ hasDomain }) => hasDomain) ?? shells[0]);
  const links = shells.map((one) => (
    <a
      key={`${one.target.pod} ${one.service}`}
      class="button"
      href={project.linkTo("shell", one.service)}
      aria-current={one === shell ? "true" : undefined}
    >
      {one.service}
    </a>
  ));
  if (shell === undefined)
    return (
      <Empty icon="terminal" title={texts.notRunning(wanted ?? project.name)}>
        <p>{texts.notRunningHint}</p>
        {project.origin === "compose" && wanted && <Command line={`${serviceCommand("run", project, wanted)} -- sh`} />}
        <div class="buttons">{links}</div>
      </Empty>
    );
  const database = runningDatabases(apps.flatMap(({ pods }) => pods)).find(
    ({ service }) => service === shell.target.container,
  );
  const command = database && program === "client" ? clientCommand(database) : undefined;
  return (
    <Card title={texts.title(shell.service)} actions={shells.length > 1 && links}>
      {database && !command && (
        <p>
          <a href={project.linkTo("shell", shell.service, "client")}>{texts.client}</a>
        </p>
      )}
      <Terminal key={JSON.stringify([shell.target, command])} {...shell.target} command={command} />
      <p class="quiet">{texts.hint}</p>
      {project.origin === "compose" && <Command line={`${serviceCommand("exec", project, shell.service)} -- sh`} />}
    </Card>
  );
}
