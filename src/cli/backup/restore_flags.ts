/** The flags of `wherry restore`, and the scope that they select. */
import { dnsLabelProblems, dnsSubdomainProblems } from "../../kinds/machinery/names.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { rejectEmptyNamespace } from "../global_flags.ts";
import type { SourceFlags } from "./restore_source.ts";

type Scope = "cluster" | "namespace" | "volume" | "dump";
type Switch = "dryRun" | "practice" | "fromOtherCluster" | `allow${"Mixed" | "SecondWriter" | "NewUsers" | "Empty"}`;

export interface RestoreFlags extends SourceFlags, Readonly<Partial<Record<Switch, true>>> {
  readonly dataDir?: string;
  readonly volume?: string;
  readonly path?: string;
  readonly newName?: string;
  readonly mapNode?: readonly string[];
  readonly revision?: number;
  readonly timeout?: number;
  readonly quarantine?: boolean;
}

function scopeOf(cli: Cli, { volume, dump }: RestoreFlags): Scope {
  if (dump !== undefined) return "dump";
  if (volume !== undefined) return "volume";
  return cli.flags.namespace === undefined ? "cluster" : "namespace";
}

/** The restore scopes in which each flag is allowed, and the explanation to print if it is used in another scope. */
const flagRules: readonly (readonly [key: keyof RestoreFlags, flag: string, scopes: readonly Scope[], rule: string])[] =
  [
    ["dataDir", "--data-dir", ["cluster"], "a namespace or volume is restored into the running cluster"],
    ["practice", "--practice", ["cluster"], "it is for a whole cluster. To try an app's backup, use --new-name"],
    ["volume", "--volume", ["volume"], "a dump belongs to a pod"],
    ["path", "--path", ["volume"], "it requires --volume"],
    ["inPlace", "--in-place", ["namespace", "volume"], "it requires --namespace or --volume"],
    ["timeout", "--timeout", ["namespace", "volume"], "it requires --namespace or --volume"],
    ["allowMixed", "--allow-mixed", ["namespace", "volume"], "it requires --namespace or --volume"],
    ["allowSecondWriter", "--allow-second-writer", ["namespace"], "it requires --namespace, without --volume"],
    ["allowNewUsers", "--allow-new-users", ["namespace"], "it requires --namespace, without --volume"],
    ["fromOtherCluster", "--from-other-cluster", ["namespace", "volume"], "it requires --namespace or --volume"],
    ["dryRun", "--dry-run", ["namespace", "volume", "dump"], "it requires --namespace, --volume or --dump"],
    ["newName", "--new-name", ["namespace", "volume"], "it requires --namespace or --volume"],
    ["allowEmpty", "--allow-empty", ["namespace"], "it requires --namespace, without --volume"],
    ["mapNode", "--map-node", ["cluster", "namespace", "volume"], "a dump is not written to a node"],
    ["revision", "--revision", ["cluster", "namespace", "volume"], "a dump has no revisions"],
  ];

/** Throws if a flag does not belong to the scope. */
export function checkedScopeOf(cli: Cli, flags: RestoreFlags): Scope {
  rejectEmptyNamespace(cli.flags);
  const scope = scopeOf(cli, flags);
  for (const [key, flag, scopes, rule] of flagRules)
    if (flags[key] !== undefined && !scopes.includes(scope))
      throw new UsageError(
        scope === "cluster"
          ? `${flag} cannot be used here: ${rule}`
          : `--${scope} and ${flag} cannot be used together: ${rule}`,
      );
  const flagNeedingData =
    scope === "volume" || scope === "dump"
      ? `--${scope}`
      : (flags.inPlace && "--in-place") || (flags.recoverKey && "--recover-key");
  if (flags.volumes === false && flagNeedingData)
    throw new UsageError(`--no-volumes and ${flagNeedingData} cannot be used together`);
  if (flags.quarantine === false && scope !== "namespace")
    throw new UsageError("--no-quarantine requires --namespace, without --volume or --dump");
  if (flags.fromOtherCluster && !flags.inPlace)
    throw new UsageError("--from-other-cluster requires --in-place: a restore that replaces nothing needs neither");
  if (flags.timeout !== undefined && !flags.inPlace)
    throw new UsageError("--timeout requires --in-place: no other restore waits for the app");
  const { newName } = flags;
  const [problem] =
    newName === undefined ? [] : (scope === "volume" ? dnsSubdomainProblems : dnsLabelProblems)(newName);
  if (problem !== undefined) throw new UsageError(`--new-name "${newName}" is invalid: ${problem}`);
  return scope;
}
