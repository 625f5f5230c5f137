/** Finds the apps whose image Wherry generated before it turned debugging off. */
import type { DeploymentRecord } from "../../apps/model/record/record.ts";
import { namespaceToName, wherryCommand } from "../../health/diagnosis/command_text.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";

const debuggingByLanguage = new Map([
  ["python", "Django's DEBUG or Flask's debugger"],
  ["java", "H2's console, stack traces or Actuator's endpoints"],
]);

/** `language` is that of an app without a Dockerfile, whose code this version has not deployed yet. */
export function earlierBuildFindings({ id, owner }: DeploymentRecord, language: string | undefined): Finding[] {
  const debugging = debuggingByLanguage.get(language ?? "");
  if (debugging === undefined) return [];
  const deploy = wherryCommand(["deploy", "--name", id.name, "."], namespaceToName(id));
  return [
    {
      id: "DebuggingMayBeOn",
      about: `${id.namespace}/${id.name}`,
      severity: "medium",
      finding: `an earlier version of Wherry built ${id.name}, and did not turn off ${debugging}. The next build does`,
      risk: "if the project has debugging on, visitors can see its code and settings",
      command:
        owner.type === "source"
          ? "git commit --allow-empty -m rebuild && git push"
          : `${deploy}   # in the app's directory`,
      autoFixable: false,
    },
  ];
}
