/** Opens the audit log if the server has an audit policy. */
import { parse as parseYaml } from "yaml";
import { Auditor } from "../../api/audit/audit.ts";
import { AuditFile } from "../../api/audit/audit_file.ts";
import { AuditPolicy } from "../../api/audit/policy.ts";
import type { ApiCore } from "../../api/core.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import type { Config } from "../config/config.ts";
import { ConfigError } from "../config/settings.ts";

/** Reads the audit policy and opens the log file. Throws ConfigError if the policy cannot be read or is invalid. */
export async function openAudit(
  config: NonNullable<Config["audit"]>,
  core: ApiCore,
  { disk, clock, log }: Pick<Env, "disk" | "clock" | "log">,
): Promise<{ readonly audit: Auditor; readonly file: AuditFile }> {
  const { policyFile } = config;
  let document: unknown;
  try {
    document = parseYaml(new TextDecoder().decode(await disk.readFile(policyFile)));
  } catch (error) {
    throw new ConfigError(`Cannot read --audit-policy-file ${policyFile}: ${describeError(error)}`);
  }
  const policy = AuditPolicy.safeParse(document);
  if (!policy.success) {
    const problems = policy.error.issues.map(({ path, message }) => `${path.join(".") || "it"}: ${message}`);
    throw new ConfigError(
      `--audit-policy-file ${policyFile} is not a valid audit.k8s.io/v1 Policy: ${problems.join("; ")}`,
    );
  }
  const file = new AuditFile({ ...config, disk, clock, log: log.with({ area: "audit" }) });
  return { audit: new Auditor({ clock, policy: policy.data, core, write: (line) => file.write(line) }), file };
}
