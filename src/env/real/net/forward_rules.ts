/** Decides where Wherry's rules belong in iptables' FORWARD and DOCKER-USER chains. iptables.ts applies the changes. */

/** Each rule is written as `iptables-save` prints it, without its chain. */
export interface ForwardRules {
  /** The comment that each of these rules has, and no other. */
  readonly comment: string;
  /** Rules for the cluster's own traffic, which run before the owner's rules in DOCKER-USER. */
  readonly beforeOwner: readonly string[];
  /** Rules that see only what DOCKER-USER has let through, as Docker's own rules do. */
  readonly afterOwner: readonly string[];
  /** Puts `afterOwner` below the owner's rules in FORWARD too. For IPv6, which has no DOCKER-USER before Docker 27. */
  readonly comesLast?: boolean;
}

export interface ForwardChange {
  /** Lines for one `iptables-restore` transaction. Empty if every rule is in its place. */
  readonly commands: readonly string[];
  /** False if the commands only move or delete rules. */
  readonly addsRules: boolean;
}

const jumpToOwner = "-j DOCKER-USER";
const isForeign = (rule: string) => !/--comment "?wherry/.test(rule);
const rulesIn = (ruleDump: string, chain: string): string[] =>
  ruleDump.match(new RegExp(`(?<=^-A ${chain} ).*`, "gm")) ?? [];

const hasOwnerRules = (ruleDump: string): boolean => ownerRules(ruleDump).length > 0;

/** The owner's rules in DOCKER-USER, and in the chains that they jump to. */
export function ownerRules(ruleDump: string): string[] {
  const chains = new Set(["DOCKER-USER"]);
  const rules: string[] = [];
  // The loop also visits the chains that it adds.
  for (const chain of chains)
    for (const rule of rulesIn(ruleDump, chain).filter((one) => isForeign(one) && one !== "-j RETURN")) {
      rules.push(rule);
      const target = /(?:^| )-[jg] ([\w-]+)$/.exec(rule)?.[1];
      if (target !== undefined) chains.add(target);
    }
  return rules;
}

/** Whether the rule matches only packets that arrive on this interface. */
export const isRuleFrom = (device: string, rule: string): boolean => new RegExp(`(?<!! )-i ${device} `).test(rule);

/** Whether DOCKER-USER is in use, and has a rule of the owner for packets that arrive on this interface. */
export const hasOwnerRuleFrom = (device: string, ruleDump: string): boolean =>
  rulesIn(ruleDump, "FORWARD").includes(jumpToOwner) && ownerRules(ruleDump).some((rule) => isRuleFrom(device, rule));

/** Matches a rule that stands for the chain's policy: it refuses all that is left, or logs it as blocked. */
const finalRule = /^-j (DROP|REJECT|ufw6-after-logging-forward)( |$)/;

/** Rules that belong directly after the first `foreignCount` rules that others have in the chain. */
interface Group {
  readonly chain: string;
  readonly foreignCount: number;
  readonly rules: readonly string[];
}

function wantedGroups(ruleDump: string, { beforeOwner, afterOwner, comesLast }: ForwardRules): Group[] {
  const foreignRules = rulesIn(ruleDump, "FORWARD").filter(isForeign);
  if (foreignRules.length === 0 && !/^:FORWARD DROP/m.test(ruleDump)) return [];
  const jumpIndex = foreignRules.indexOf(jumpToOwner);
  if (comesLast) {
    const ownerIndex = hasOwnerRules(ruleDump) ? jumpIndex : -1;
    const finalIndex = foreignRules.findIndex((rule, at) => at > ownerIndex && finalRule.test(rule));
    return [{ chain: "FORWARD", foreignCount: finalIndex < 0 ? foreignRules.length : finalIndex, rules: afterOwner }];
  }
  // The jump is missing if firewalld started after Docker. If other rules come before it, they may block pods.
  if (jumpIndex < 0 || (jumpIndex > 0 && !hasOwnerRules(ruleDump)))
    return [{ chain: "FORWARD", foreignCount: 0, rules: afterOwner }];
  // The end of DOCKER-USER would not do, because a RETURN skips it. Nor would the top of FORWARD for `beforeOwner`,
  // because Docker moves its jump there whenever it starts.
  return [
    { chain: jumpIndex === 0 ? "DOCKER-USER" : "FORWARD", foreignCount: 0, rules: beforeOwner },
    { chain: "FORWARD", foreignCount: jumpIndex + 1, rules: afterOwner },
  ];
}

/** `ruleDump` is the output of `iptables-save -t filter`. Rules with the comment that are not wanted are deleted. */
export function planForwardRules(ruleDump: string, wanted: ForwardRules): ForwardChange {
  const isOwn = (rule: string) => rule.replaceAll('"', "").includes(`--comment ${wanted.comment} `);
  const groups = wantedGroups(ruleDump, wanted);
  const commands = ["DOCKER-USER", "FORWARD"].flatMap((chain) => {
    const rules = rulesIn(ruleDump, chain);
    const chainGroups = groups.filter((group) => group.chain === chain);
    const current = rules.flatMap((rule, at) =>
      isOwn(rule) ? `${rules.slice(0, at).filter(isForeign).length} ${rule}` : [],
    );
    const desired = chainGroups.flatMap((group) => group.rules.map((rule) => `${group.foreignCount} ${rule}`));
    if (current.join("\n") === desired.join("\n")) return [];
    const foreignNumbers = rules.filter((rule) => !isOwn(rule)).flatMap((rule, at) => (isForeign(rule) ? at + 1 : []));
    // Insert from the bottom up, so that the rule numbers stay valid.
    const insertions = chainGroups
      .flatMap(({ foreignCount, rules }) =>
        rules.map((rule) => `-I ${chain} ${(foreignNumbers[foreignCount - 1] ?? 0) + 1} ${rule}`),
      )
      .reverse();
    return [...rules.filter(isOwn).map((rule) => `-D ${chain} ${rule}`), ...insertions];
  });
  return { commands, addsRules: groups.some(({ rules }) => rules.some((rule) => !ruleDump.includes(rule))) };
}

/** The bridges of Docker's networks, whatever their names, as Docker's own chains list them. */
export function bridgesInDockerChains(ruleDump: string): string[] {
  const matches = ruleDump.matchAll(/^-A DOCKER(?!-USER)\S* (?:.* )?-o (\S+)/gm);
  return [...new Set([...matches].map(([, name = ""]) => name))].sort();
}
