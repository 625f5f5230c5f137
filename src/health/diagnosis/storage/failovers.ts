/** Reports what failovers have left. The app runs again, but its owner must learn whether writes are missing. */
import type { InventoryInput } from "../../../cluster/inventory/inventory.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { appTitle, shortList } from "../../../wherry_api/cluster/survival.ts";
import { appCommand, volumeCommand, wherryCommand } from "../command_text.ts";
import type { Finding } from "../finding.ts";
import { appOfClaim } from "./local_volumes.ts";
import type { NodeStorage } from "./node_storage_findings.ts";

const reportedForMs = 3_600_000;

type Input = Pick<InventoryInput, "volumes" | "claims" | "pods">;
type InputWithStorage = Input & { readonly nodeStorage?: readonly NodeStorage[] };

function promotionsOf(input: Input) {
  return (input.volumes ?? []).flatMap((volume) => {
    const { holder, promotion, group: [group = volume.metadata.name] = [] } = replicaRecordOf(volume) ?? {};
    const { namespace, name: claim } = volume.spec.claimRef ?? {};
    if (promotion === undefined || promotion.kind === "switchover" || !namespace || !claim) return [];
    const app = appOfClaim(input, { namespace, name: claim });
    return { ...promotion, namespace, claim, app, holder, group };
  });
}

/** The volumes of a namespace that have left the same node share one finding. */
export function failoverFindings(input: Input, nowMs: number): Finding[] {
  const moves = promotionsOf(input).filter(
    ({ kind, at }) => kind === "automatic" && nowMs - Date.parse(at) < reportedForMs,
  );
  return [...Map.groupBy(moves, ({ namespace, from }) => `${namespace} on ${from}`)].flatMap(([about, own]) => {
    const [first] = own;
    if (first === undefined) return [];
    const { namespace, claim, app, from, at } = first;
    const list = (textOf: (move: (typeof own)[number]) => string) => shortList([...new Set(own.map(textOf))]);
    const subject = list((move) => (move.app ? appTitle(move.app) : namespace));
    const mixed = own.some((move) => move.group !== first.group)
      ? ", and the services' volumes can be from different instants"
      : "";
    return {
      id: "FailedOver",
      about,
      severity: "medium",
      finding: `the data of ${subject} failed over from ${from} to ${list((move) => `${move.holder}`)} at ${at}`,
      risk: own.every(({ wasInSync }) => wasInSync)
        ? `no confirmed write is missing. Other writes from just before ${from} was lost may be${mixed}`
        : `the last writes before ${from} was lost may be missing${mixed}. If ${from} returns with them, they are kept`,
      command: app ? appCommand("status", app) : wherryCommand(["volume", "copies", claim], namespace),
      autoFixable: false,
    };
  });
}

/** Names, once for each app, the data that a former holder has kept although it was lost in sync. */
export function expiringDataFindings(input: InputWithStorage): Finding[] {
  const rows = (input.nodeStorage ?? []).flatMap(({ node, kept }) =>
    kept.flatMap(({ volume, wasInSync }) => {
      const { namespace, name } = input.volumes?.find(({ metadata }) => metadata.name === volume)?.spec.claimRef ?? {};
      if (!wasInSync || !namespace || !name) return [];
      const app = appOfClaim(input, { namespace, name });
      return { node, app, claim: { namespace, name }, title: app ? appTitle(app) : `the volume ${namespace}/${name}` };
    }),
  );
  return [...Map.groupBy(rows, ({ title }) => title).values()].flatMap(([first, ...others]) => {
    if (first === undefined) return [];
    const { app, claim, title } = first;
    const nodes = shortList([...new Set([first, ...others].map(({ node }) => node))]);
    return {
      id: "VolumeDataKept",
      about: `${claim.namespace}/${claim.name} on ${nodes} in sync`,
      severity: "low",
      finding: `the data of ${title} from before a failover is kept on ${nodes}, and expires like the trash`,
      risk: "no confirmed write is missing, so there is nothing to do, unless a background job's last writes matter",
      command: volumeCommand("copies", app, claim),
      autoFixable: false,
    };
  });
}

/** Reports a former holder that has returned with writes that its successor lacks. */
export function lostWriteFindings(input: InputWithStorage): Finding[] {
  return (input.volumes ?? []).flatMap((volume) => {
    const { namespace, name: claim } = volume.spec.claimRef ?? {};
    const hasLostWrites = (one: NodeStorage["kept"][number]) =>
      one.volume === volume.metadata.name &&
      one.snapshot.startsWith("kept-epoch") &&
      !one.isUnchanged &&
      !one.wasInSync;
    const nodes = (input.nodeStorage ?? []).filter(({ kept }) => kept.some(hasLostWrites)).map(({ node }) => node);
    if (nodes.length === 0 || !namespace || !claim) return [];
    const app = appOfClaim(input, { namespace, name: claim });
    const fork = app
      ? appCommand("fork", app, `${app.name}-kept`, "--kept")
      : wherryCommand(["fork", `namespace/${namespace}`, `${namespace}-kept`, "--kept"]);
    const deletion = volumeCommand("copies", app, { namespace, name: claim }, "--delete-kept", "--newest");
    return {
      id: "LostWritesKept",
      about: `${namespace}/${claim}`,
      severity: "medium",
      finding: `${shortList(nodes)} ${nodes.length === 1 ? "has" : "have"} returned with writes that the data of the volume ${namespace}/${claim} lacks`,
      subjects: { data: `the data of the volume ${namespace}/${claim}` },
      risk: "users may have seen those writes confirmed. They are kept, and use space, until you delete them",
      command: `${fork}   # starts a copy with those of the last failover. Afterwards, run: ${deletion}`,
      autoFixable: false,
    };
  });
}
