import { Command } from "@commander-js/extra-typings";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { anyObject, readObject } from "../../client/rest/object.ts";
import { retryOnConflict } from "../../client/retry_on_conflict.ts";
import { rfc3339 } from "../../env/clock.ts";
import {
  type CertificateSigningRequest,
  certificateSigningRequestKind,
} from "../../kinds/certificates/certificate_signing_request.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { collect, kustomizeOption, outputOption } from "../flags.ts";
import { selectObjects } from "../objects/selection.ts";
import { printChange } from "../output/formats.ts";

/** The maximum number of attempts if another client updates the CSR between the read and the write. */
const maxAttempts = 5;

/** Builds `certificate approve` or `certificate deny`, which differ only in the condition that they set. */
export function csrApprovalCommand(cli: Cli, verb: "approve" | "deny") {
  const [type, oppositeType, pastTenseVerb] =
    verb === "approve" ? ["Approved", "Denied", "approved"] : ["Denied", "Approved", "denied"];
  return new Command()
    .description(
      verb === "approve"
        ? "Approve certificate signing requests. The holder of an approved key can authenticate as the requested user"
        : "Deny certificate signing requests",
    )
    .argument("[name...]", 'Names of the requests, as listed by "wherry get csr"')
    .option("-f, --filename <file>", "File that names the requests", collect)
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .option("--force", `Update a request even if it is already ${pastTenseVerb}`)
    .addOption(outputOption)
    .addHelpText("after", `\nExample:\n  wherry certificate ${verb} joe`)
    .action(async (names, { force, output, ...flags }) => {
      if (names.length === 0 && flags.filename === undefined)
        throw new UsageError("one or more CSRs must be specified as <name> or -f <filename>");
      const targets = names.map((name) => (name.includes("/") ? name : `csr/${name}`));
      for (const { kind, name } of await selectObjects(cli, targets, `certificate ${verb}`, flags)) {
        if (kind !== certificateSigningRequestKind)
          throw new UsageError(`${kind.plural} "${name}" is not a CertificateSigningRequest`);
        await printChange(
          cli,
          anyObject(await setApprovalCondition(cli, name, { type, oppositeType, verb, force: force === true })),
          pastTenseVerb,
          {
            output,
          },
        );
      }
    });
}

interface Decision {
  readonly verb: "approve" | "deny";
  readonly type: string;
  readonly oppositeType: string;
  readonly force: boolean;
}

/** Adds the Approved or Denied condition to a CSR, retrying on conflicts. Returns the resulting CSR. */
async function setApprovalCondition(
  cli: Cli,
  name: string,
  { verb, type, oppositeType, force }: Decision,
): Promise<unknown> {
  const { api } = await cli.session();
  return retryOnConflict(async () => {
    const csr = await readObject(api, certificateSigningRequestKind, undefined, name);
    const conditions = csr.status.conditions ?? [];
    if (conditions.some((condition) => condition.type === oppositeType))
      throw new Error(`certificate signing request "${name}" is already ${oppositeType}`);
    const existing = conditions.find((condition) => condition.type === type);
    if (existing !== undefined && !force) return csr;
    const now = rfc3339(cli.env.clock.now());
    const updatedCsr: Observed<CertificateSigningRequest> = {
      ...csr,
      status: {
        ...csr.status,
        conditions: [
          ...conditions.filter((condition) => condition !== existing),
          {
            type,
            status: "True",
            reason: verb === "approve" ? "KubectlApprove" : "KubectlDeny",
            message: `This CSR was ${type.toLowerCase()} by wherry certificate ${verb}.`,
            lastUpdateTime: now,
            lastTransitionTime: existing?.lastTransitionTime ?? now,
          },
        ],
      },
    };
    const path = resourcePath(certificateSigningRequestKind, undefined, name, "approval");
    return api.json({ method: "PUT", path, body: updatedCsr });
  }, maxAttempts);
}
