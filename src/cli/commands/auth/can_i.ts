import { Command } from "@commander-js/extra-typings";
import {
  type SelfSubjectAccessReviewSpec,
  selfSubjectAccessReviewKind,
} from "../../../kinds/authorization/self_subject_access_review.ts";
import { selfSubjectRulesReviewKind } from "../../../kinds/authorization/self_subject_rules_review.ts";
import { submitReview } from "../../auth/review.ts";
import { rulesTable } from "../../auth/rules_table.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { allNamespacesOption } from "../../flags.ts";

const knownVerbs = new Set(
  "* get list watch create update patch delete deletecollection use bind escalate impersonate approve sign attest proxy".split(
    " ",
  ),
);

export function define(cli: Cli) {
  return new Command()
    .description("Check whether RBAC allows you to perform an action")
    .argument("[verb]", "get, list, create, update, patch, delete ..., or *")
    .argument("[what]", "TYPE, TYPE/NAME, a path such as /healthz, or *")
    .option("--list", "List all allowed actions")
    .option("--no-headers", "Do not print column headers")
    .option("--subresource <name>", "Subresource, such as log or scale")
    .option("-q, --quiet", "Print nothing; report the result in the exit code")
    .addOption(allNamespacesOption)
    .addHelpText("after", "\nExample:\n  wherry auth can-i delete pods --as=joe")
    .action(async (verb, target, flags) => {
      const { namespace } = await cli.session();
      if (flags.list === true) {
        if (verb !== undefined) throw new UsageError("list option must be specified with no arguments");
        const { status } = await submitReview(cli, selfSubjectRulesReviewKind, { spec: { namespace } });
        if (status === undefined) return;
        if (status.evaluationError) await cli.warn(`warning: the list may be incomplete: ${status.evaluationError}`);
        return cli.print(rulesTable(status, flags.headers));
      }
      if (verb === undefined || target === undefined)
        throw new UsageError("you must specify two arguments: verb resource or verb resource/resourceName.");
      if (!knownVerbs.has(verb)) await cli.warn(`Warning: verb '${verb}' is not a known verb\n`);
      const spec: SelfSubjectAccessReviewSpec = target.startsWith("/")
        ? { nonResourceAttributes: { verb, path: target } }
        : await resourceReviewSpec(cli, verb, target, flags.subresource, flags.allNamespaces === true ? "" : namespace);
      const { status } = await submitReview(cli, selfSubjectAccessReviewKind, { spec });
      const allowed = status?.allowed === true;
      const reason = [status?.reason, status?.evaluationError].filter((text) => text).join(" - ");
      if (flags.quiet !== true) await cli.print(allowed ? "yes" : reason === "" ? "no" : `no - ${reason}`);
      if (!allowed) throw new ExitError(1);
    });
}

async function resourceReviewSpec(
  cli: Cli,
  verb: string,
  target: string,
  subresource: string | undefined,
  namespace: string,
): Promise<SelfSubjectAccessReviewSpec> {
  const [resourceType = "", name] = target.split("/");
  if (resourceType !== "*" && cli.kinds.byName(resourceType) === undefined)
    await (await import("../../client/custom_kinds.ts")).discoverCustomKinds(cli);
  const kind = cli.kinds.byName(resourceType);
  if (kind === undefined && resourceType !== "*")
    await cli.warn(`Warning: the server doesn't have a resource type '${resourceType}'\n`);
  if (kind?.namespaced === false && namespace !== "")
    await cli.warn(
      `Warning: resource '${kind.plural}' is not namespace scoped${kind.group ? ` in group '${kind.group}'` : ""}\n`,
    );
  const [plural = "", ...group] = resourceType.split(".");
  return {
    resourceAttributes: {
      verb,
      group: kind?.group ?? (resourceType === "*" ? "*" : group.join(".")),
      resource: kind?.plural ?? plural,
      ...(namespace === "" ? {} : { namespace }),
      ...(name === undefined ? {} : { name }),
      ...(subresource === undefined ? {} : { subresource }),
    },
  };
}
