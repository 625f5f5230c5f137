/** Admits agents to the cluster, issues their certificates, and removes them. */
import { agentsGroup } from "../../api/rbac/node_authorizer.ts";
import type { Client } from "../../client/client.ts";
import { useFormat } from "../../client/stored_formats.ts";
import { freePodCidr } from "../../control/nodes/node_ipam.ts";
import { rfc3339, sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import type { Peer } from "../../env/http.ts";
import type { KeyPair } from "../../env/pki.ts";
import { nameSuffix } from "../../env/random.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { badRequest, isAlreadyExists, StatusError } from "../../kinds/meta/status_error.ts";
import type { Datastore } from "../members/membership.ts";
import type { Config } from "../process/config.ts";
import { type AgentGrant, type AgentJoinRequest, type AgentSettings, removedReason } from "../tunnel/agent_protocol.ts";
import type { AgentRecord, AgentRegistry } from "./registry.ts";

export interface EnrollmentOptions extends Pick<Env, "clock" | "random" | "log" | "pki"> {
  readonly registry: AgentRegistry;
  readonly datastore: Pick<Datastore, "servers" | "cluster">;
  readonly client: Client;
  readonly ca: KeyPair;
  readonly clusterUid: string;
  readonly config: Config;
}

const idGroupPrefix = "system:wherry:agent:";
const userPrefix = "system:node:";
const validDays = 365;
const attempts = 20;

const conflict = (message: string) => new StatusError(409, "Conflict", message, {});
const busy = () =>
  new StatusError(503, "ServiceUnavailable", "too many agents are being changed at once; try again", {});

export function isAgent({ certificate }: Peer): boolean {
  return certificate?.organizations.includes(agentsGroup) === true;
}

/** Methods reject with StatusError or StoreError. */
export class Enrollment {
  readonly #options: EnrollmentOptions;
  /** The pod CIDRs of joins in flight. Without it, agents that join at once would all compete for the lowest one. */
  readonly #claiming = new Set<string>();

  constructor(options: EnrollmentOptions) {
    this.#options = options;
  }

  /** The caller has checked the token. An agent may join again with its key, which renews its certificate and rights. */
  async join(request: AgentJoinRequest): Promise<AgentGrant> {
    const { client, ca, clock, random, log } = this.#options;
    await useFormat(client, "agents");
    for (let attempt = 0; attempt < attempts; attempt++) {
      const joined = await this.#register(request);
      if (joined === undefined) {
        await sleep(clock, random.fraction() * 100);
        continue;
      }
      const { name, podCidr } = joined.record;
      // Now, because a joining server takes a pod CIDR that no Node has.
      await client
        .create(nodeKind, { metadata: { name }, spec: { podCIDR: podCidr, podCIDRs: [podCidr] } })
        .catch((error: unknown) => {
          if (!isAlreadyExists(error)) throw error;
        });
      log.info("an agent joined", { agent: name });
      return {
        certificatePem: joined.certificatePem,
        caPem: ca.certificatePem,
        settings: this.settingsOf(joined.record),
      };
    }
    throw busy();
  }

  /** Resolves with undefined if another change came first. */
  async #register({ nodeName: name, publicKeyPem, ingress }: AgentJoinRequest) {
    const { registry, datastore, client, config, clock, random } = this.#options;
    const isMember = datastore.cluster?.members().some((member) => member.name === name) === true;
    if (isMember || name === config.nodeName || datastore.servers.urlOf(name) !== undefined)
      throw conflict(`a member named "${name}" is already in the cluster: choose another --node-name`);
    const stored = await registry.read(name);
    if (stored !== undefined) {
      if (stored.record.publicKeyPem !== publicKeyPem)
        throw conflict(
          `an agent named "${name}" with a different key is already in the cluster: choose another --node-name, or, ` +
            `if that agent is permanently gone, remove it first: wherry member remove ${name}`,
        );
      const record = { ...stored.record, ingress };
      if (ingress !== stored.record.ingress && !(await registry.replace(stored, record))) return undefined;
      return { record, certificatePem: await this.certificateOf(record) };
    }
    const { items: nodes } = await client.list(nodeKind);
    // The new agent would be given the pods, Secrets and volumes of that Node.
    if (nodes.some(({ metadata }) => metadata.name === name))
      throw conflict(
        `a Node named "${name}" already exists: choose another --node-name, or, if that node is permanently gone, ` +
          `delete it first: wherry delete node ${name}`,
      );
    const taken = [...nodes.flatMap(({ spec }) => spec.podCIDR ?? []), ...registry.list().map((one) => one.podCidr)];
    const podCidr = freePodCidr(config.clusterCidr, new Set([...taken, ...this.#claiming]));
    if (podCidr === undefined)
      throw conflict(`no free pod subnet is left in ${config.clusterCidr}: remove a node, and delete its Node`);
    const [id, joinedAt] = [nameSuffix(random, 20), rfc3339(clock.now())];
    const record: AgentRecord = { version: 1, name, id, publicKeyPem, podCidr, ingress, joinedAt };
    this.#claiming.add(podCidr);
    return this.#add(record).finally(() => this.#claiming.delete(podCidr));
  }

  async #add(record: AgentRecord) {
    // Before the write, so that an unusable key does not take the name.
    const certificatePem = await this.certificateOf(record).catch((cause: unknown) => {
      throw badRequest("publicKeyPem is not a usable public key", cause);
    });
    return (await this.#options.registry.add(record)) ? { record, certificatePem } : undefined;
  }

  certificateOf({ name, id, publicKeyPem }: AgentRecord): Promise<string> {
    const { pki, ca } = this.#options;
    return pki.issueForKey(ca, publicKeyPem, {
      commonName: userPrefix + name,
      organizations: ["system:nodes", agentsGroup, idGroupPrefix + id],
      usages: ["client"],
      validDays,
    });
  }

  settingsOf({ podCidr, ingress }: AgentRecord): AgentSettings {
    const { config, clusterUid, datastore } = this.#options;
    const { clusterCidr, serviceCidr, nodePortRange, clusterDomain, clusterDns } = config;
    const own = `https://${config.nodeIp}:${config.httpsListenPort}`;
    const servers = [...new Set([own, ...datastore.servers.others()])].sort();
    return {
      clusterUid,
      clusterCidr,
      serviceCidr,
      nodePortRange,
      clusterDomain,
      clusterDns,
      podCidr,
      ingress,
      servers,
    };
  }

  /** The record behind an agent's certificate. Rejects with 401 if the agent was removed. */
  async authenticate({ certificate }: Peer): Promise<AgentRecord> {
    const { registry } = this.#options;
    const name = certificate?.commonName.slice(userPrefix.length) ?? "";
    const matches = ({ id }: AgentRecord) => certificate?.organizations.includes(idGroupPrefix + id) === true;
    const known = registry.get(name);
    if (known !== undefined && matches(known)) return known;
    const stored = await registry.read(name);
    if (stored === undefined || !matches(stored.record))
      throw new StatusError(401, removedReason, `the agent "${name}" was removed from the cluster`);
    // Authorization and revocation follow the record in memory, which arrives in a moment.
    throw new StatusError(503, "ServiceUnavailable", `this server does not know the agent "${name}" yet`, {});
  }

  /** Resolves with the record after the agent has given up the Secrets of Ingresses. */
  async dropIngress(record: AgentRecord): Promise<AgentRecord> {
    await this.#change(record.name, (stored) => (stored.id === record.id ? { ...stored, ingress: false } : stored));
    return { ...record, ingress: false };
  }

  /** Resolves with false if there is no such agent. */
  async remove(name: string): Promise<boolean> {
    const isRemoved = await this.#change(name, () => undefined);
    if (isRemoved) this.#options.log.info("an agent was removed", { agent: name });
    return isRemoved;
  }

  async #change(name: string, next: (record: AgentRecord) => AgentRecord | undefined): Promise<boolean> {
    const { registry } = this.#options;
    for (let attempt = 0; attempt < attempts; attempt++) {
      const stored = await registry.read(name);
      if (stored === undefined) return false;
      if (await registry.replace(stored, next(stored.record))) return true;
    }
    throw busy();
  }
}
