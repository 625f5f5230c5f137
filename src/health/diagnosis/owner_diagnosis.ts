/** Presents the diagnosis of a Compose service to its owner, with the commands for apps. It must have `ownerTerms`. */

import { portCommand } from "./closed_ports.ts";
import { appCommand, memoryCommand, serviceCommand } from "./command_text.ts";
import type { Cause, CauseId, Diagnosis, Remedy } from "./diagnosis.ts";
import { type OwnedApp, redeployAdvice, settingCommand } from "./redeploy_advice.ts";

/** What to change in the files. The next deploy would undo a direct edit of the workload. */
const fixes: Partial<Record<CauseId, string>> = {
  WrongImage: "Correct the image's name",
  OutOfMemory: "Raise the service's mem_limit",
  FailingProbe: "Change the service's healthcheck to match what it serves, or allow it more time",
  WrongPort: "Make the service listen on that port, or name its port with --port",
  PortPending: "Free the port, or choose another one",
};

function remedyForOwner({ id, remedy: { text, command } }: Cause, app: OwnedApp, service: string): Remedy {
  if (command === "wherry deploy") return { text, command: redeployAdvice(app).command };
  if (command.startsWith(portCommand)) {
    const flag = ["--port", command.slice(portCommand.length + 1)];
    const isOfDirectory = app.origin.type === "directory";
    return {
      text,
      command: isOfDirectory ? [redeployAdvice(app).command, ...flag].join(" ") : settingCommand(app, ...flag),
    };
  }
  if (command === memoryCommand(service)) return { text, command: settingCommand(app, "--memory", `${service}=SIZE`) };
  if (/^wherry (edit|set|patch) (?!quota|pv)/.test(command)) {
    const advice = redeployAdvice(app, id);
    return { ...advice, text: `${fixes[id] ?? "Correct the app's files or settings"}, and ${advice.text}` };
  }
  if (command.startsWith("wherry get pods"))
    return { text: "Watch for changes", command: appCommand("status", app, "--watch") };
  if (id === "CertificateNotIssued") return { text, command: appCommand("why", app) };
  if (/^wherry describe (pod|deployment|daemonset|(cron)?job)\//.test(command))
    return { text: "Read its log", command: serviceCommand("logs", app, service) };
  if (command.startsWith("wherry logs")) {
    const flags = command.split(" ").filter((word) => word === "-f" || word === "--previous");
    const isOfCheck = id === "ServerError" || id === "NoAnswer";
    const withFlag = `If only this path fails, name another one with ${settingCommand(app, "--probe")}. Otherwise, read the app's log`;
    return { text: isOfCheck ? withFlag : text, command: serviceCommand("logs", app, service, ...flags) };
  }
  return { text, command };
}

export function diagnosisForOwner(diagnosis: Diagnosis, app: OwnedApp, service: string): Diagnosis {
  const [podLine, ...containerLines] = diagnosis.containers;
  return {
    ...diagnosis,
    subject: `${app.name}/${service}`,
    namespace: undefined,
    causes: diagnosis.causes.map((cause) => ({ ...cause, remedy: remedyForOwner(cause, app, service) })),
    // A service that keeps crashing has written the same lines each time.
    lastLogLines: diagnosis.lastLogLines.filter(
      ({ lines }, at, all) => all.findIndex((other) => other.lines.join() === lines.join()) === at,
    ),
    containers: podLine === undefined ? [] : ["", ...containerLines],
  };
}
