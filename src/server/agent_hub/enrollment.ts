/** Admits agents to the cluster, issues their certificates, and removes them. */

import { agentsGroup } from "../../api/rbac/node_authorizer.ts";
import type { Client } from "../../client/client.ts";
import { markFormatInUse } from "../../client/stored_formats.ts";
import { rfc3339 } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import type { Peer } from "../../env/http.ts";
import type { KeyPair } from "../../env/pki.ts";
import { nameSuffix } from "../../env/random.ts";
import { rangeConflict } from "../../health/diagnosis/findings/preflight.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { badRequest, ignoreAlreadyExists, StatusError } from "../../kinds/meta/status_error.ts";
import type { Config } from "../config/config.ts";
import { type Datastore, withStatusErrors } from "../members/membership.ts";
import { claimName } from "../records/names.ts";
import type { PodCidrs } from "../records/pod_cidrs.ts";
import {
  type AgentJoinRequest,
  type AgentJoinResponse,
  type AgentSettings,
  removedReason,
} from "../tunnel/agent_protocol.ts";
import type { AgentRecord, AgentRegistry } from "./registry.ts";

export interface EnrollmentOptions extends Pick<Env, "clock" | "random" | "log" | "pki"> {
  readonly registry: AgentRegistry;
  readonly datastore: Pick<Datastore, "store" | "servers" | "cluster">;
  readonly podCidrs: PodCidrs;
  readonly client: Client;
  readonly ca: KeyPair;
  readonly clusterUid: string;
  readonly config: Config;
}

const agentIdGroupPrefix = "system:wherry:agent:";
const userPrefix = "system:node:";
const validDays = 365;
const maxAttempts = 20;

const busyError = () =>
  new StatusError(503, "ServiceUnavailable", "too many agents are being changed at once; try again", {});

export function isAgent({ certificate }: Peer): boolean {
  return certificate?.organizations.includes(agentsGroup) === true;
}

/** Adds, authenticates and removes agents. The methods throw StatusError or StoreError. */
export class Enrollment {
  readonly #options: EnrollmentOptions;

  constructor(options: EnrollmentOptions) {
    this.#options = options;
  }

  /**
   * Registers an agent and issues its certificate. The caller must have checked the join token. An existing agent may
   * join again with the same key, which renews its certificate and updates its permission to read Ingress Secrets.
   */
  async join(request: AgentJoinRequest): Promise<AgentJoinResponse> {
    const { datastore, client, ca, log, config } = this.#options;
    const { nodeName: name, publicKeyPem: publicKey, routes = [] } = request;
    const conflict = rangeConflict(routes, { "cluster-cidr": config.clusterCidr, "service-cidr": config.serviceCidr });
    if (conflict !== undefined) throw badRequest(conflict);
    // Record that the cluster now stores agent records. This throws if any node runs a release that is too old to
    // support agents.
    await markFormatInUse(client, "agents");
    // Validate the key by issuing a throwaway certificate, so that a request with an unusable key does not reserve the
    // name.
    await this.issueCertificate({ name, id: "", publicKeyPem: publicKey }).catch((cause: unknown) => {
      throw badRequest("publicKeyPem is not a usable public key", cause);
    });
    const record = await withStatusErrors(
      claimName(datastore, { name, role: "agent", publicKey }, () => this.#register(request)),
    );
    const { podCidr } = record;
    // Create the Node right away, so that it is listed with its pod CIDR.
    await client
      .create(nodeKind, { metadata: { name }, spec: { podCIDR: podCidr, podCIDRs: [podCidr] } })
      .catch(ignoreAlreadyExists);
    log.info("an agent joined", { agent: name });
    const certificatePem = await this.issueCertificate(record);
    return { certificatePem, caPem: ca.certificatePem, settings: this.settingsOf(record) };
  }

  async #register({ nodeName: name, publicKeyPem, ingress }: AgentJoinRequest): Promise<AgentRecord> {
    const { registry, podCidrs, clock, random } = this.#options;
    const stored = await registry.read(name);
    if (stored !== undefined) {
      const record = { ...stored.record, ingress };
      // If the keys differ, another agent has just taken this name.
      if (record.publicKeyPem !== publicKeyPem) throw busyError();
      if (ingress !== stored.record.ingress && !(await registry.replace(stored, record))) throw busyError();
      return record;
    }
    const id = nameSuffix(random, 20);
    const joinedAt = rfc3339(clock.now());
    const recordWith = (podCidr: string): AgentRecord => ({
      version: 1,
      name,
      id,
      publicKeyPem,
      podCidr,
      ingress,
      joinedAt,
    });
    return recordWith(
      await podCidrs.allocate(name, (podCidr, staleClaim) => registry.add(recordWith(podCidr), staleClaim)),
    );
  }

  issueCertificate({ name, id, publicKeyPem }: Pick<AgentRecord, "name" | "id" | "publicKeyPem">): Promise<string> {
    const { pki, ca } = this.#options;
    return pki.issueForKey(ca, publicKeyPem, {
      commonName: userPrefix + name,
      organizations: ["system:nodes", agentsGroup, agentIdGroupPrefix + id],
      usages: ["client"],
      validDays,
    });
  }

  settingsOf({ podCidr, ingress }: AgentRecord): AgentSettings {
    const { config, clusterUid, datastore } = this.#options;
    const { clusterCidr, serviceCidr, nodePortRange, clusterDomain, clusterDns } = config;
    const ownUrl = `https://${config.nodeIp}:${config.httpsListenPort}`;
    const servers = [...new Set([ownUrl, ...datastore.servers.otherUrls()])].sort();
    const names = [config.nodeName, ...datastore.servers.otherNames()].sort();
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
      serversByName: names.map((name) => `https://${name}:${config.httpsListenPort}`),
    };
  }

  /** Returns the record of the agent that presented the client certificate. Throws 401 if the agent was removed. */
  async authenticate({ certificate }: Peer): Promise<AgentRecord> {
    const { registry } = this.#options;
    const name = certificate?.commonName.slice(userPrefix.length) ?? "";
    const matchesCertificate = ({ id }: AgentRecord) =>
      certificate?.organizations.includes(agentIdGroupPrefix + id) === true;
    const cached = registry.get(name);
    if (cached !== undefined && matchesCertificate(cached)) return cached;
    const stored = await registry.read(name);
    if (stored === undefined || !matchesCertificate(stored.record))
      throw new StatusError(401, removedReason, `the agent "${name}" was removed from the cluster`);
    // The agent is in the store, but not yet in the in-memory registry that authorization and revocation use. Make the
    // agent retry until the watch has delivered its record.
    throw new StatusError(503, "ServiceUnavailable", `this server does not know the agent "${name}" yet`, {});
  }

  /** Revokes the agent's access to the Secrets of Ingresses, and resolves with the updated record. */
  async revokeIngressAccess(record: AgentRecord): Promise<AgentRecord> {
    await this.#updateRecord(record.name, (stored) =>
      stored.id === record.id ? { ...stored, ingress: false } : stored,
    );
    return { ...record, ingress: false };
  }

  /** Removes the agent from the cluster. Returns false if there is no such agent. */
  async remove(name: string): Promise<boolean> {
    const isRemoved = await this.#updateRecord(name, () => undefined);
    if (isRemoved) this.#options.log.info("an agent was removed", { agent: name });
    return isRemoved;
  }

  async #updateRecord(name: string, update: (record: AgentRecord) => AgentRecord | undefined): Promise<boolean> {
    const { registry } = this.#options;
    for (let attempt = 0; attempt < maxAttempts; attempt++) {
      const stored = await registry.read(name);
      if (stored === undefined) return false;
      if (await registry.replace(stored, update(stored.record))) return true;
    }
    throw busyError();
  }
}
